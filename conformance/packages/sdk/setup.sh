#!/bin/bash
# setup.sh  install what the Python package, its tests and its type check need beside this file
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
python3 -m venv "$here/.venv"
"$here/.venv/bin/pip" install -q -r "$here/requirements.txt" --editable "$here/../../../python[client]"
touch "$here/.venv/done"
