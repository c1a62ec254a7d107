"""Runs mutmut on a sample of the mutants, and prints those that no unit test noticed.

`bash tests/mutate` starts this file, and pyproject.toml configures mutmut. This file adds what
mutmut lacks: it draws a sample, drops parts of conditions, and runs against a mutant only the tests
of its own folder.
"""

import argparse
import zlib
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

import libcst
from mutmut import __main__ as mutmut
from mutmut.mutation.mutators import mutation_operators


def drop_an_operand(node: libcst.BooleanOperation) -> Iterator[libcst.BaseExpression]:
    """Turn `a and b`, or `a or b`, into `a` and into `b`."""
    for operand in (node.left, node.right):
        yield operand.with_changes(lpar=[libcst.LeftParen()], rpar=[libcst.RightParen()])


def drop_the_filter(node: libcst.CompFor) -> Iterator[libcst.CompFor]:
    """Remove the `if` of a comprehension."""
    if node.ifs:
        yield node.with_changes(ifs=[])


def generate() -> None:
    mutation_operators.append((libcst.BooleanOperation, "operator", drop_an_operand))
    mutation_operators.append((libcst.CompFor, "operator", drop_the_filter))
    mutmut.get_mutants_dir().mkdir(parents=True, exist_ok=True)
    with mutmut.CatchOutput():
        mutmut.copy_src_dir()
        mutmut.create_mutants(max_children=1)


def keep_only_own_tests() -> None:
    """Run against each mutant only the tests in the folder that mirrors its source file."""
    collect = mutmut.collect_or_load_stats

    def collect_and_filter(*args: Any, **options: Any) -> None:
        collect(*args, **options)
        for function, tests in mutmut.state().tests_by_mangled_function_name.items():
            folder = "/".join(("tests/unit", *function.split(".")[:-2], ""))
            tests -= {test for test in tests if not test.startswith(folder)}

    mutmut.collect_or_load_stats = collect_and_filter


def statuses(paths: tuple[str, ...]) -> dict[str, str]:
    """Return the last result of each mutant in these files or folders, by the mutant's name."""
    mutants, _ = mutmut.collect_source_file_mutation_data(mutant_names=())
    return {
        name: mutmut.status_by_exit_code[exit_code]
        for file, name, exit_code in mutants
        if str(file.path).startswith(paths)
    }


def report(sample: dict[str, str]) -> None:
    """Print each mutant that was not killed, and then the results for each package.

    A timeout is not counted as a kill, because a busy machine can cause one.
    """
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for name, status in sample.items():
        counts[name.partition(".")[0]][status] += 1
        if status != "killed":
            file = name.rpartition(".")[0].replace(".", "/") + ".py"
            print(f"\n# {name}: {status}\n{mutmut.get_diff_for_mutant(name, path=file)}")
    print()
    for package, count in counts.items():
        results = ", ".join(f"{number} {status}" for status, number in count.most_common())
        print(f"{package}: {count['killed'] / count.total():.0%} of {count.total()} ({results})")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bash tests/mutate", description=__doc__.split("\n")[0])
    parser.add_argument("paths", nargs="*", default=[""], help="only these source files or folders")
    parser.add_argument("--percent", type=int, default=100, help="the size of the sample")
    parser.add_argument("--seed", type=int, default=0, help="draws another sample")
    parser.add_argument("--survivors", action="store_true", help="skip what the last run killed")
    parser.add_argument("--processes", type=int, default=1, help="how many mutants run at once")
    options = parser.parse_args()
    paths = tuple(options.paths)

    generate()
    before = statuses(paths)
    # A hash of the name keeps a mutant in the sample when other functions change.
    sample = [
        name
        for name in before
        if zlib.crc32(f"{options.seed} {name}".encode()) % 100 < options.percent
    ]
    if not sample:
        parser.error("no mutant was selected: see `only_mutate` in pyproject.toml")
    print(f"The sample has {len(sample)} of {len(before)} mutants.")
    to_run = [name for name in sample if not (options.survivors and before[name] == "killed")]
    if to_run:
        keep_only_own_tests()
        mutmut._run(to_run, options.processes)
    after = before | {name: status for name, status in statuses(paths).items() if name in to_run}
    report({name: after[name] for name in sample})


if __name__ == "__main__":
    main()
