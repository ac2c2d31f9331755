"""Plays random sequences against the scripts in action/, with real clusters and a stand-in forge.

python3 -B tests/rollouts 1-300      these seeds
python3 -B tests/rollouts 7 12

etcdplan and etcd must be on the PATH. ACTION names another folder with the scripts. A sequence that breaks an invariant prints its story.
"""

import os
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

from sequence import play


def main() -> int:
    ranges = [word.split("-") for word in sys.argv[1:]]
    seeds = [seed for ends in ranges for seed in range(int(ends[0]), int(ends[-1]) + 1)]
    if not seeds:
        print(__doc__, file=sys.stderr)
        return 64
    # A sequence mostly waits for members that join.
    with ProcessPoolExecutor(4 * (os.cpu_count() or 1)) as pool:
        passed = [seen for seen in pool.map(play, seeds) if seen is not None]
    for kind, count in sorted(sum(passed, Counter[str]()).items()):
        print(f"{count:6} {kind}")
    print(f"{len(passed)} of {len(seeds)} sequences have kept the invariants.")
    return 0 if len(passed) == len(seeds) else 1


if __name__ == "__main__":
    sys.exit(main())
