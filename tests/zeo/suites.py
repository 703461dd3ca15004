"""Run the tests that ZODB and ZEO bring, unchanged, against a server that speaks ZEO's protocol.

    pip install -r tests/zeo/requirements.txt
    python tests/zeo/suites.py --address 127.0.0.1:7490 [--group core --group blob] [--only PATTERN]

The server must create a storage on its first use; `stock.py` is one such server. Of several addresses the clients
take turns, and one address may be a list of nodes: --address HOST:PORT,HOST:PORT.

The tests of the group `managed` start their own servers, as launcher.py says, and need no address:

    ONWARD_ZEO_COMMAND="onward serve --config" python tests/zeo/suites.py --group managed
"""

import argparse
import fnmatch
import json
import sys
import tempfile
import time
import tomllib
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from unittest import TestSuite

import managed
import migrate
import remote
from launcher import LAUNCHERS
from runner import Outcome, Test, flatten, name_of, run

HERE = Path(__file__).parent

# The tests of each group, and the most seconds that one of them may take.
GROUPS: dict[str, tuple[Callable[[], TestSuite], float]] = {
    "core": (lambda: remote.methods(remote.Storage), 300),
    "recovery": (lambda: remote.methods(remote.Recovery), 60),
    "app": (lambda: remote.methods(remote.Application), 60),
    "blob": (remote.blobs, 60),
    "gc": (remote.garbage, 60),
    "migrate": (migrate.suite, 60),
    "race": (remote.races, 300),
    "managed": (managed.suite, 120),
}
# These take minutes, and the others have a part of them.
LONG = ("race", "managed")


def collect(groups: list[str], only: str | None, quick: bool, limit: float | None) -> list[Test]:
    """The tests of the groups, the long ones first, so that the others run at the same time."""
    tests = {False: [], True: []}
    for group in groups:
        build, usual = GROUPS[group]
        for case, layer in flatten(build()):
            # Upstream marks tests that take a minute with a level.
            long = getattr(case, "level", 1) > 1
            test = Test(f"{group}.{name_of(case)}", case, layer, limit or usual * (5 if long else 1))
            if only is None or fnmatch.fnmatch(test.id, f"*{only}*"):
                tests[long].append(test)
    return tests[False] if quick else tests[True] + tests[False]


def report(outcome: Outcome, expected: dict[str, str], verbose: bool) -> bool:
    """Print what is worth a line, and say whether it is a failure that nobody expected."""
    known = expected.get(outcome.id)
    if outcome.status == "passed" and known is not None:
        print(f"PASSED, though expected to fail: {outcome.id} ({known})", flush=True)
    if outcome.status in ("passed", "skipped"):
        return False
    print(f"{'expected' if known else outcome.status.upper()}: {outcome.id}: {outcome.reason}", flush=True)
    if verbose and not known:
        print(outcome.text, flush=True)
    return not known


def summarize(outcomes: list[Outcome], expected: dict[str, str]) -> None:
    """Print a table with a row for each group."""
    columns = "passed", "failed", "hung", "died", "expected", "skipped"
    print(f"\n{'group':10}" + "".join(f"{column:>9}" for column in columns) + f"{'seconds':>9}")
    for group in [*GROUPS, "all"]:
        rows = [one for one in outcomes if group == "all" or one.id.startswith(f"{group}.")]
        counts = Counter(
            "expected" if one.id in expected and one.status not in ("passed", "skipped") else one.status for one in rows
        )
        if rows:
            seconds = sum(one.seconds for one in rows)
            print(f"{group:10}" + "".join(f"{counts[column]:9}" for column in columns) + f"{seconds:9.1f}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--address", type=remote.addresses, action="append", metavar="HOST:PORT", help="where the server is"
    )
    parser.add_argument(
        "--group", choices=GROUPS, action="append", help="a group to run (default: all but the last two)"
    )
    parser.add_argument("--only", metavar="PATTERN", help="run the tests with this in their names")
    parser.add_argument(
        "--server",
        choices=LAUNCHERS,
        default="onward",
        help="whose known failures to expect, and what the group managed starts (default: %(default)s)",
    )
    parser.add_argument("--quick", action="store_true", help="leave out tests that take a minute")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the outcomes there")
    parser.add_argument("--log", type=Path, metavar="FILE", help="write tracebacks there")
    parser.add_argument("--limit", type=float, metavar="SECONDS", help="end a test that takes longer")
    parser.add_argument("--jobs", type=int, default=2, help="tests at once (default: %(default)s)")
    parser.add_argument("--verbose", action="store_true", help="print tracebacks, too")
    arguments = parser.parse_args()

    groups = arguments.group or [group for group in GROUPS if group not in LONG]
    expected = tomllib.loads((HERE / "expected.toml").read_text())[arguments.server]
    remote.use(arguments.address or [("127.0.0.1", 7490)])
    if set(groups) != {"managed"}:
        # Without a server each test would fail after some time.
        remote.connect(remote.fresh_name()).close()
    managed.use(LAUNCHERS[arguments.server])
    tests = collect(groups, arguments.only, arguments.quick, arguments.limit)
    log = arguments.log or Path(tempfile.gettempdir()) / "zeo-suites.log"
    began = time.monotonic()
    outcomes = []
    failures = 0
    with log.open("w") as file:
        for outcome in run(tests, arguments.jobs):
            outcomes.append(outcome)
            failures += report(outcome, expected, arguments.verbose)
            if outcome.text:
                print(f"===== {outcome.id}: {outcome.reason}\n{outcome.text}", file=file, flush=True)
    summarize(outcomes, expected)
    print(f"\n{len(outcomes)} tests in {time.monotonic() - began:.0f} s, tracebacks in {log}")
    if arguments.json:
        arguments.json.write_text(json.dumps([asdict(one) for one in outcomes], indent=1))
    return 1 if failures or not outcomes else 0


if __name__ == "__main__":
    sys.exit(main())
