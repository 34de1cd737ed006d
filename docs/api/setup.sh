#!/bin/bash
# setup.sh  install pdoc beside this file, with the Python package that it imports
# .venv/done must be written last: while it is newer than this file, `cargo xtask` does not install pdoc again.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
python3 -m venv "$here/.venv"
"$here/.venv/bin/pip" install -q -r "$here/requirements.txt" --editable "$here/../../python[client]"
touch "$here/.venv/done"
