"""Types lines into a copy of a library's program, and builds it."""

import json
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parent.parent
PYTHON = "examples/out/settings/bin/python"

# Lines of configuration, by the place in the program where they go.
Lines = dict[str, list[str]]


@dataclass
class Library:
    name: str
    source: Path
    separator: str


def setting_of(line: str) -> str:
    return re.split(r"[=:(]", line)[0].strip()


def changed(lines: Lines, new: Lines, removed: list[str]) -> Lines:
    """A new line replaces one for the same setting, as when a user edits the program."""
    result = {}
    for place in lines | new:
        added = new.get(place, [])
        replaced = {setting_of(line) for line in added + removed}
        result[place] = [line for line in lines.get(place, []) if setting_of(line) not in replaced] + added
    return result


def with_lines(library: Library, lines: Lines) -> str:
    source = library.source.read_text()
    for place, typed in lines.items():
        mark = f"settings: {place}\n"
        if mark not in source:
            raise ValueError(f"{library.source} has no place named {place}")
        source = source.replace(mark, mark + "".join(f"{line}{library.separator}\n" for line in typed))
    return source


def build(library: Library, lines: Lines, run: Path, app: str) -> list[str]:
    """Returns the command, without its arguments. It is relative to the run's folder, which has a link to the examples."""
    relative = f"programs/{app}"
    folder = run / relative
    folder.mkdir(parents=True)
    copy = folder / library.source.name
    copy.write_text(with_lines(library, lines))
    match copy.suffix:
        case ".go":
            overlay = folder / "overlay.json"
            overlay.write_text(json.dumps({"Replace": {str(library.source): str(copy)}}))
            go = ["go", "build", "-buildvcs=false", "-ldflags=-s -w", "-overlay", str(overlay), "-o", str(folder / "service")]
            subprocess.run(go, cwd=library.source.parent, check=True)
            return [f"{relative}/service"]
        case ".java":
            jars = "examples/out/java/classes:examples/out/java/dependency/*"
            if library.name == "spring":
                jars = "examples/out/spring/dependency/*"
            class_path = f"{relative}:{jars}"
            subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-cp", class_path, str(copy)], cwd=run, check=True)
            return ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path, copy.stem]
        case ".mjs":
            (folder / "node_modules").symlink_to(library.source.parent / "node_modules")
            return ["node", f"{relative}/{copy.name}"]
        case _:
            shutil.copy(library.source.parent / "service.py", folder)
            return [PYTHON, f"{relative}/{copy.name}"]
