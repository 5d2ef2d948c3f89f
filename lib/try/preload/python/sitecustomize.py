"""Loaded first in each Python process that `ringlet try` starts.

Requests of boto3 to DynamoDB say which lines they come from and in which test, and go to the server of `ringlet try`,
whatever address the program has. Nothing here may fail: the program must not notice.
"""
import importlib.abc
import importlib.util
import json
import os
import sys
import urllib.parse

FOLDER = os.path.dirname(os.path.abspath(__file__))
# The standard library, and the programs that a package installs.
LIBRARIES = (FOLDER, os.path.dirname(os.__file__), os.path.dirname(os.path.abspath(sys.executable)))
FOREIGN = ("site-packages", "dist-packages")
PLACE_COUNT_MAX = 12


def places():
    """The lines of the project that have led here, the innermost first."""
    found = []
    frame = sys._getframe(1)
    while frame is not None and len(found) < PLACE_COUNT_MAX:
        file = os.path.abspath(frame.f_code.co_filename)
        is_own = not file.startswith(LIBRARIES) and not any(part in file for part in FOREIGN)
        if is_own and os.path.isfile(file):
            found.append(f"{file}:{frame.f_lineno}:0")
        frame = frame.f_back
    return found


def caller():
    # Such as `tests/test_cart.py::test_total (call)`.
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rsplit(" (", 1)[0]
    file = os.path.abspath(test.split("::", 1)[0]) if "::" in test else ""
    told = {"places": places(), "calledCount": 0, "test": test, "file": file, "call": ""}
    return urllib.parse.quote(json.dumps(told))


def lead(module):
    make_request = module.Endpoint.make_request

    def led(self, operation_model, request_dict):
        if operation_model.service_model.service_name.startswith("dynamodb"):
            try:
                request_dict["headers"]["x-ringlet-caller"] = caller()
            except OSError:
                pass  # The present folder may be gone.
            server = os.environ.get("RINGLET_TESTING", "").split(" ")[1:2]
            if server:
                request_dict["url"] = server[0] + urllib.parse.urlsplit(request_dict["url"]).path
        return make_request(self, operation_model, request_dict)

    module.Endpoint.make_request = led


class Finder(importlib.abc.MetaPathFinder):
    """Waits for the module that sends the requests, so that other programs load nothing."""

    def find_spec(self, name, path, target=None):
        if name != "botocore.endpoint":
            return None
        sys.meta_path.remove(self)
        spec = importlib.util.find_spec(name)
        load = spec.loader.exec_module

        def load_and_lead(module):
            load(module)
            lead(module)

        spec.loader.exec_module = load_and_lead
        return spec


sys.meta_path.insert(0, Finder())

# Python loads only one module of this name, and the machine may have another.
sys.path[:] = [folder for folder in sys.path if os.path.abspath(folder) != FOLDER]
own = sys.modules.pop("sitecustomize")
try:
    import sitecustomize  # noqa: F401
except ImportError:
    sys.modules["sitecustomize"] = own
