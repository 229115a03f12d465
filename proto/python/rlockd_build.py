# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The build backend of this package (PEP 517 and PEP 660).

It needs only the standard library. A fresh venv has no other backend, so pip would have to
download one, which fails without an index. Its functions run in the directory of this file.
"""

import ast
import base64
import hashlib
import io
import re
import tarfile
import zipfile
from pathlib import Path
from typing import Any, Dict

Files = Dict[str, bytes]  # by their paths in an archive

_TAG = "py3-none-any"
_WHEEL = f"Wheel-Version: 1.0\nGenerator: {__name__}\nRoot-Is-Purelib: true\nTag: {_TAG}\n"
_SDIST_TIME = 315_532_800  # 1980, because a tool that zips the files refuses an earlier time


def _read_value(path: str, name: str) -> Any:
    """Reads a string, or a list of strings, that is assigned at the beginning of a line. Python and
    TOML write these alike, and Python has a parser for TOML only from 3.11 on."""
    text = Path(path).read_text("utf-8")
    (value,) = re.findall(rf'^{name} = (".*?"|\[[^]]*\])', text, re.MULTILINE)
    return ast.literal_eval(value)


def _project(name: str) -> Any:
    return _read_value("pyproject.toml", name)


def _version() -> Any:
    return _read_value("rlock/__init__.py", "__version__")


def _stem() -> str:
    return f"{_project('name')}-{_version()}"


def _metadata() -> bytes:
    lines = [
        "Metadata-Version: 2.4",
        f"Name: {_project('name')}",
        f"Version: {_version()}",
        f"Summary: {_project('description')}",
        f"Requires-Python: {_project('requires-python')}",
        f"License-Expression: {_project('license')}",
        *(f"License-File: {path}" for path in _project("license-files")),
        *(f"Classifier: {classifier}" for classifier in _project("classifiers")),
        "Description-Content-Type: text/markdown",
    ]
    return "\n".join(lines).encode() + b"\n\n" + Path(_project("readme")).read_bytes()


def _package_files() -> Files:
    paths = sorted([*Path("rlock").rglob("*.py"), Path("rlock/py.typed")])
    return {path.as_posix(): path.read_bytes() for path in paths}


def _record_line(path: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    return f"{path},sha256={digest},{len(content)}\n"


def _write_wheel(directory: str, files: Files) -> str:
    info = f"{_stem()}.dist-info"
    for path in _project("license-files"):
        files[f"{info}/licenses/{path}"] = Path(path).read_bytes()
    files[f"{info}/METADATA"] = _metadata()
    files[f"{info}/WHEEL"] = _WHEEL.encode()
    record = "".join(_record_line(path, content) for path, content in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    name = f"{_stem()}-{_TAG}.whl"
    with zipfile.ZipFile(Path(directory, name), "w") as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100644 << 16  # a regular file that everybody can read
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return name


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    return _write_wheel(wheel_directory, _package_files())


def build_editable(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    return _write_wheel(wheel_directory, {f"{_project('name')}.pth": bytes(Path.cwd()) + b"\n"})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    files = {**_package_files(), "PKG-INFO": _metadata()}
    documents = [_project("readme"), *_project("license-files")]
    for path in ("pyproject.toml", f"{__name__}.py", *documents):
        files[path] = Path(path).read_bytes()

    name = f"{_stem()}.tar.gz"
    with tarfile.open(Path(sdist_directory, name), "w:gz") as sdist:
        for path, content in files.items():
            entry = tarfile.TarInfo(f"{_stem()}/{path}")
            entry.size, entry.mtime = len(content), _SDIST_TIME
            sdist.addfile(entry, io.BytesIO(content))
    return name
