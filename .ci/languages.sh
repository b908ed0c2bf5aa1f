#!/usr/bin/env bash
# Installs the versions of Python, Node.js and GCC that the checks need, for a machine with older ones, such as the
# container of the workflows.
#
# usage: languages.sh BIN_DIR   a directory that precedes /usr/bin in PATH
# needs: micromamba, and the headers of the system's C library
set -euo pipefail
bin=$(realpath "${1:?usage: languages.sh BIN_DIR}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tools.sh
source .ci/tools.sh

prefix=$cache/languages
micromamba create --quiet -y -p "$prefix" -c conda-forge "python=$(<.python-version)" pip nodejs=26 gcc_impl_linux-64=16

# Only these programs go on PATH, because the environment also contains another openssl.
ln -sf "$prefix"/bin/{python3,node,npm} "$bin"

# The programs must link against the system's C library, which determines where the packages run.
# conda-forge's compiler would add its own library directory to their search path.
sed -i -E 's/-rpath [^ }]+//' "$prefix"/lib/gcc/*/*/specs
rm -f "$bin/cc"
printf '#!/bin/sh\nexec "%s" --sysroot=/ "$@"\n' "$prefix/bin/x86_64-conda-linux-gnu-cc" >"$bin/cc"
chmod +x "$bin/cc"
