# Removes the path of the build directory from .venv, because replicas run in copies of the tree.
import glob, os, re
root = re.escape(os.fsencode(os.getcwd()))
def edit(pattern, *rules):
    for path in glob.glob(pattern):
        if os.path.isfile(path) and not os.path.islink(path) and os.path.getsize(path) < 1 << 20:
            old = new = open(path, "rb").read()
            for search, replacement in rules:
                new = re.sub(search, replacement, new)
            if new != old:
                with open(path, "wb") as file:
                    file.write(new)
edit(".venv/bin/*", (rb"\A#!(/bin/sh\n.{3}exec. )?.*/\.venv/bin/python.*(?(1)\n.*)", b"#!/usr/bin/env python3"))
packages = ".venv/lib/*/site-packages/"
edit(packages + "*.pth", (rb"(?m)^" + root + rb"(?=/|$)", b"../../../.."))
edit(packages + "__editable__*.py", (rb"\x27" + root, b"sys.prefix + \x27/.."))
