#!/bin/sh
# Usage: add_shop_packages.sh VENV SHOP_DIRECTORY
# Prepares the image's virtual environment for the shop's own modules, and installs the requirements in SHOP_PACKAGES.
set -euf # -f keeps the shell from expanding a requirement such as django==5.*
python=$1/bin/python

# Unlike PYTHONPATH, a .pth file puts the directory last, where it cannot shadow an installed package.
echo "$2" >"$("$python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')/orderwright_shop.pth"

if [ -n "${SHOP_PACKAGES:-}" ]; then
    # A requirement that conflicts with a locked version fails the build instead of replacing it.
    "$python" -m pip list --format freeze >"$1/constraints.txt"
    # shellcheck disable=SC2086 # each word is a requirement
    "$python" -m pip install --quiet --constraint "$1/constraints.txt" $SHOP_PACKAGES
fi
