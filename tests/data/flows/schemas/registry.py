"""A schema registry in memory. It rejects a reference that it does not have, and compiles Protobuf with protoc."""

import base64
import http.server
import json
import pathlib
import subprocess
import sys
import tempfile
import urllib.parse

from google.protobuf.descriptor_pb2 import FileDescriptorSet

subjects = {}


def serialized(entry):
    with tempfile.TemporaryDirectory() as folder:
        files = {reference["name"]: subjects[reference["subject"]] for reference in entry["references"]} | {"own.proto": entry}
        for name, file in files.items():
            path = pathlib.Path(folder, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(file["schema"])
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "-oout", "own.proto"], cwd=folder, check=True)
        descriptor = FileDescriptorSet.FromString(pathlib.Path(folder, "out").read_bytes()).file[0]
    return entry | {"schema": base64.b64encode(descriptor.SerializeToString()).decode()}


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, entry):
        if entry and "format=serialized" in self.path:
            entry = serialized(entry)
        body = json.dumps(entry or {"error_code": 40401, "message": "not found"}).encode()
        self.send_response(200 if entry else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def parts(self):
        return [urllib.parse.unquote(part) for part in self.path.split("?")[0].split("/")[1:]]

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        _, subject, *versions = self.parts()
        if versions and all(subjects.get(one["subject"], {}).get("version") == one["version"] for one in request["references"]):
            subjects[subject] = request | {"subject": subject, "id": 100 + len(subjects), "version": 3}
            self.reply({"id": subjects[subject]["id"]})
        else:
            self.reply(subjects.get(subject))

    def do_GET(self):
        kind, subject, *rest = self.parts()
        by_id = {str(entry["id"]): entry for entry in subjects.values()}
        self.reply(by_id.get(rest[0]) if kind == "schemas" else subjects.get(subject))


http.server.ThreadingHTTPServer(("127.0.0.1", 18082), Handler).serve_forever()
