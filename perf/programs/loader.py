"""write|read COUNT: four processes write a data set, or read it as one epoch of a training job does."""
import multiprocessing
import random
import sys
from pathlib import Path


def sample(path):
    number = int(path.stem, 16)
    return number.to_bytes(10, "big") * (3_000 + number % 27_000)


def store(path):
    path.write_bytes(sample(path))


def check(path):
    if path.read_bytes() != sample(path):
        raise ValueError(f"{path} has wrong bytes")


count, dice = int(sys.argv[2]), random.Random(1)
if sys.argv[1] == "write":
    classes = [Path(f"samples/class{i}") for i in range(16)]
    for directory in classes:
        directory.mkdir(parents=True)
    job, paths = store, [dice.choice(classes) / f"{dice.getrandbits(80):020x}.jpg" for _ in range(count)]
else:
    job, paths = check, dice.sample(sorted(Path("samples").glob("*/*.jpg")), count)
with multiprocessing.get_context("fork").Pool(4) as workers:
    workers.map(job, paths, chunksize=8)
