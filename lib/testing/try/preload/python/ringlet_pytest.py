"""The pytest plugin of `ringlet try`. It selects tests, and reports each failure as JSON.

pytest truncates the errors in its console summary, so they cannot be read from the output.

PYTEST_DONT_REWRITE
"""
import json
import os

DIRECTORY = os.environ.get("RINGLET_TRY", "")


def read_config():
    try:
        with open(os.path.join(DIRECTORY, "tried"), encoding="utf-8") as file:
            return json.load(file)
    except (OSError, ValueError):
        return {}  # The process has outlived its run.


def pytest_collection_modifyitems(config, items):
    selection = read_config()
    files, test = selection.get("files"), selection.get("test")
    if files is None and test is None:
        return

    def is_selected(item):
        # This is how `sitecustomize.py` names the file of a test.
        file = os.path.abspath(item.nodeid.split("::", 1)[0])
        return (files is None or file in files) and test in (None, item.nodeid)

    selected = [item for item in items if is_selected(item)]
    # If nothing matches, all tests run, because pytest would otherwise fail.
    if selected:
        config.hook.pytest_deselected(items=[item for item in items if not is_selected(item)])
        items[:] = selected


def pytest_runtest_logreport(report):
    if not report.failed or not DIRECTORY:
        return
    crash = getattr(report.longrepr, "reprcrash", None)
    text = report.longreprtext
    error = crash.message if crash is not None else text.strip().rsplit("\n", 1)[-1]
    # The report starts with the source of the test, and ends with the error.
    tail = "\n".join(text.splitlines()[-25:])
    failure = {"test": report.nodeid, "error": error.split("\n", 1)[0], "text": tail}
    try:
        with open(os.path.join(DIRECTORY, f"{os.getpid()}.failures"), "a", encoding="utf-8") as file:
            file.write(json.dumps(failure) + "\n")
    except OSError:
        pass  # The console output still names the test.
