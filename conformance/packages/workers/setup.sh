#!/bin/bash
# setup.sh  install gunicorn, Celery and Wingbeat's Python package beside this file
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
python3 -m venv "$here/.venv"
"$here/.venv/bin/pip" install -q -r "$here/requirements.txt" --editable "$here/../../../python"
touch "$here/.venv/done"
