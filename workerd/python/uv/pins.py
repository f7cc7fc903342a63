"""Prints the lines of pins.txt that do not overrule the host or the user.

The arguments are files with the packages that the host has, or that the user's requirements select. A package
loses its pin if one of them lists it in a newer version, or with anything but "==VERSION".
"""
import re
import sys


def numbers(version):
    return [int(n) for n in re.findall(r"\d+", version)]


chosen = {}
for path in sys.argv[1:]:
    with open(path, encoding="utf-8") as f:
        for name, version in re.findall(r"(?m)^(\w[\w.-]*)(?:==([\d.]+)$)?", f.read()):
            chosen[re.sub(r"[-_.]+", "-", name).lower()] = numbers(version) or [float("inf")]

with open("pins.txt") as f:
    for line in f:
        pin = re.match(r"([\w-]+)<=(\S+)", line)
        if pin and chosen.get(pin[1], []) <= numbers(pin[2]):
            print(line, end="")
