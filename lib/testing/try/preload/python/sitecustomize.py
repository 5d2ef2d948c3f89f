"""The module that `ringlet try` preloads into every Python process of the test command.

It redirects boto3's DynamoDB requests to the server of `ringlet try`, whatever endpoint the
application has configured, and adds a header with the request's call sites and test. Nothing here
may raise an exception, so that the application cannot notice the module.
"""
import importlib.abc
import importlib.util
import json
import os
import sys
import urllib.parse

DIRECTORY = os.path.dirname(os.path.abspath(__file__))
# Frames in this directory, in the standard library and in installed scripts are not call sites.
LIBRARIES = (DIRECTORY, os.path.dirname(os.__file__), os.path.dirname(os.path.abspath(sys.executable)))
FOREIGN = ("site-packages", "dist-packages")
CALL_SITE_COUNT_MAX = 16
PLUGIN = "ringlet_pytest"


def marked_server():
    return os.environ.get("RINGLET_TESTING", "").split(" ")[1:2]


# The server at startup is the fallback if a test clears the environment.
FIRST_SERVER = marked_server()


def call_sites():
    """Returns the project's call sites in the current stack, innermost first."""
    found = []
    frame = sys._getframe(1)
    while frame is not None and len(found) < CALL_SITE_COUNT_MAX:
        file = os.path.abspath(frame.f_code.co_filename)
        is_own = not file.startswith(LIBRARIES) and not any(part in file for part in FOREIGN)
        if is_own and os.path.isfile(file):
            found.append(f"{file}:{frame.f_lineno}:0")
        frame = frame.f_back
    return found


def caller():
    # pytest sets this variable to a value such as `tests/test_cart.py::test_total (call)`.
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rsplit(" (", 1)[0]
    file = os.path.abspath(test.split("::", 1)[0]) if "::" in test else ""
    fields = {"places": call_sites(), "calledCount": 0, "test": test, "file": file, "call": ""}
    return urllib.parse.quote(json.dumps(fields))


def patch_botocore(module):
    make_request = module.Endpoint.make_request

    def redirect(self, operation_model, request_dict):
        if operation_model.service_model.service_name.startswith("dynamodb"):
            try:
                request_dict["headers"]["x-ringlet-caller"] = caller()
            except OSError:
                pass  # The working directory may have been deleted.
            server = marked_server() or FIRST_SERVER
            if server:
                request_dict["url"] = server[0] + urllib.parse.urlsplit(request_dict["url"]).path
        return make_request(self, operation_model, request_dict)

    module.Endpoint.make_request = redirect


def add_pytest_plugin(module):
    """Makes pytest load the plugin in this directory, which is not on the module search path."""
    spec = importlib.util.spec_from_file_location(PLUGIN, os.path.join(DIRECTORY, PLUGIN + ".py"))
    sys.modules[PLUGIN] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[PLUGIN])
    module.default_plugins = (*module.default_plugins, PLUGIN)


class Finder(importlib.abc.MetaPathFinder):
    """Patches a module when it is imported, so that other programs need not load it."""

    def __init__(self, name, patch):
        self.name = name
        self.patch = patch

    def find_spec(self, name, path, target=None):
        if name != self.name:
            return None
        sys.meta_path.remove(self)
        spec = importlib.util.find_spec(name)
        if spec is None:
            return None
        load = spec.loader.exec_module

        def load_and_patch(module):
            load(module)
            self.patch(module)

        spec.loader.exec_module = load_and_patch
        return spec


sys.meta_path.insert(0, Finder("botocore.endpoint", patch_botocore))
sys.meta_path.insert(0, Finder("_pytest.config", add_pytest_plugin))

# Python loads only the first `sitecustomize` on its path, so the system's own is loaded here.
sys.path[:] = [directory for directory in sys.path if os.path.abspath(directory) != DIRECTORY]
own = sys.modules.pop("sitecustomize")
try:
    import sitecustomize  # noqa: F401
except ImportError:
    sys.modules["sitecustomize"] = own
