"""Runs each library through the fault of each mechanism, types the fix that chaos prints, and runs it again."""

import argparse
import gzip
import io
import json
import shutil
import subprocess
import sys
import tarfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harm import MEASURES, read_evidence
from programs import EXAMPLES, PYTHON, Library, Lines, build, changed

HERE = Path(__file__).resolve().parent
EXPERIMENTS = tomllib.loads((HERE / "experiments.toml").read_text())

# A shell gives the program only the first bootstrap address.
FIRST_ADDRESS = ["sh", "-c", 'exec "$@" "${KAFKA_BOOTSTRAP_SERVERS%%,*}"', "sh"]


@dataclass
class App:
    name: str
    library: Library
    role: str
    lines: Lines = field(default_factory=dict)
    has_one_address: bool = False


def first_apps(mechanism: str, name: str) -> list[App]:
    """The program with its defaults, and with bad values if the experiment has any."""
    entry, experiment = EXPERIMENTS["library"][name], EXPERIMENTS["mechanism"][mechanism]
    library = Library(name, EXAMPLES / entry["source"], entry.get("separator", ""))
    lines: Lines = {}
    for group in experiment["with"]:
        lines = changed(lines, entry["with"].get(group, {}), [])
    apps = [App(f"{name}-default", library, experiment["role"], lines, mechanism == "bootstrap_servers")]
    if bad := entry["bad"].get(mechanism):
        apps.append(App(f"{name}-bad", library, experiment["role"], changed(lines, bad, [])))
    return apps


def fixed_app(app: App, fix: dict[str, Any]) -> App:
    """Two fixes have words beside their lines: to list several addresses, and to wait for the outputs."""
    typed = {fix["place"]: fix["lines"]} if fix.get("lines") else {}
    role = "waiting-relay" if fix["mechanism"] == "commit_order" else app.role
    return App(f"{app.library.name}-fixed", app.library, role, changed(app.lines, typed, fix.get("removed", [])))


def plan_text(mechanism: str, apps: list[App], folder: Path) -> str:
    experiment = EXPERIMENTS["mechanism"][mechanism]
    parts = [f'name = "{mechanism.replace("_", "-")}"', experiment["plan"]]
    for app in apps:
        command = [*build(app.library, app.lines, folder, app.name), app.role, app.name]
        command = FIRST_ADDRESS + command if app.has_one_address else [*command, "{bootstrap}"]
        parts.append(f'[[apps]]\nname = "{app.name}"\ncommand = {json.dumps(command)}\nrestart = "always"\nstart-within = "90s"\n')
        parts.append(experiment.get("each", "").replace("APP", app.name))
    read_back = [PYTHON, "examples/settings/read_back.py", "read-back.jsonl"]
    parts.append(f'[[check]]\nname = "read-back"\ncommand = {json.dumps(read_back)}\n')
    return "\n".join(parts)


def run(chaos: str, mechanism: str, apps: list[App], folder: Path) -> tuple[dict[str, Any], dict[str, int]]:
    """Returns the findings of chaos, and the harm to each application. A finished run in the folder is used again."""
    if not (folder / "read-back.jsonl").exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (folder / "examples").symlink_to(EXAMPLES)
        (folder / "plan.toml").write_text(plan_text(mechanism, apps, folder))
        options = ["--allow-exec", "--quiet", "--set", "cluster.config.opts=-XX:TieredStopAtLevel=1", "--out", "run"]
        subprocess.run([chaos, "run", "plan.toml", *options], cwd=folder, stdout=subprocess.DEVNULL, check=False)
    report = subprocess.run([chaos, "report", "--json", "--no-html", "run"], cwd=folder, stdout=subprocess.PIPE, check=False)
    harms = {}
    for app in apps:
        harms[app.name] = MEASURES[mechanism](read_evidence(app.name, folder / f"run/apps/{app.name}-0.log", folder / "read-back.jsonl"))
    return json.loads(report.stdout), harms


def printed_fix(findings: dict[str, Any], app: str, mechanism: str) -> dict[str, Any] | None:
    fixes = (fix for problem in findings["problems"] if problem["clients"] == [app] for fix in problem["fixes"])
    return next((fix for fix in fixes if fix.get("mechanism") == mechanism and "library" in fix), None)


def pack(folder: Path, archive: Path) -> None:
    """Keeps what `chaos report` needs, without this machine's paths."""
    files = {"facts.jsonl": (folder / "run/facts.jsonl").read_bytes()}
    for history in sorted(folder.glob("run/apps/*.history.jsonl.gz")):
        files[f"apps/{history.stem}"] = gzip.decompress(history.read_bytes())
    with tarfile.open(archive, "w:xz") as out:
        for name, content in files.items():
            relative = content.replace(bytes(folder), b".").replace(bytes(EXAMPLES), b"examples")
            entry = tarfile.TarInfo(f"run/{name}")
            entry.size = len(relative)
            out.addfile(entry, io.BytesIO(relative))


def experiment(chaos: str, mechanism: str, libraries: list[str], stem: Path) -> dict[str, Any]:
    """The names of the two runs' folders begin with `stem`."""
    limit = EXPERIMENTS["mechanism"][mechanism]["limit"]
    by_library = {name: first_apps(mechanism, name) for name in libraries}
    findings, harms = run(chaos, mechanism, [app for apps in by_library.values() for app in apps], Path(f"{stem}-before"))

    cells: dict[str, dict[str, Any]] = {}
    fixed = []
    for name, apps in by_library.items():
        cell = cells[name] = {"default": harms[apps[0].name]}
        if len(apps) > 1:
            cell["bad"] = {"lines": [line for lines in EXPERIMENTS["library"][name]["bad"][mechanism].values() for line in lines]}
            cell["bad"]["harm"] = harms[apps[1].name]
        for app in apps:
            fix = printed_fix(findings, app.name, mechanism)
            if fix and harms[app.name] > limit and "fix" not in cell:
                cell["fix"] = {"app": app.name} | {part: fix[part] for part in ("lines", "removed") if part in fix}
                fixed.append(fixed_app(app, fix))

    if fixed:
        _, harms = run(chaos, mechanism, fixed, Path(f"{stem}-after"))
        for app in fixed:
            cells[app.library.name]["fix"]["harm"] = harms[app.name]
    return {"limit": limit, "kafka": findings["versions"]["kafka"], "libraries": cells}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--chaos", required=True, type=Path)
    parser.add_argument("--work", required=True, type=Path, help="where the runs are kept; the same command goes on there")
    parser.add_argument("--out", required=True, type=Path, help="the folder for one JSON file per mechanism")
    parser.add_argument("--recordings", type=Path, help="the folder for an archive of each run")
    parser.add_argument("--library", choices=EXPERIMENTS["library"], help="repeat only its experiments, and keep the other results")
    parser.add_argument("mechanisms", nargs="*", default=list(EXPERIMENTS["mechanism"]))
    args = parser.parse_args()
    args.out.mkdir(parents=True, exist_ok=True)
    for mechanism in args.mechanisms:
        print(f"experiment: {mechanism}", file=sys.stderr)
        stem = f"{mechanism}-{args.library}" if args.library else mechanism
        libraries = [args.library] if args.library else list(EXPERIMENTS["library"])
        result = experiment(str(args.chaos.resolve()), mechanism, libraries, args.work.resolve() / stem)
        path = args.out / f"{mechanism}.json"
        if args.library:
            result["libraries"] = json.loads(path.read_text())["libraries"] | result["libraries"]
        path.write_text(json.dumps(result, indent=2) + "\n")
        if args.recordings:
            for outdated in args.recordings.glob(f"{stem}-*.tar.xz"):
                outdated.unlink()
            for folder in (args.work.resolve() / f"{stem}-{run}" for run in ("before", "after")):
                if folder.exists():
                    pack(folder, args.recordings / f"{folder.name}.tar.xz")


if __name__ == "__main__":
    main()
