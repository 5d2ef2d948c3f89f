# Installs what the checks need, and starts the check runner. `.ci/run` and `.ci/release` source this
# file in the project's root directory.
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

# Without these directories, the tests on real data and the checks of earlier releases are skipped.
shared="$(cd .. && pwd)/shared"
if [ -d "$shared/data" ]; then export RINGLET_DATA="$shared/data"; fi
if [ -d "$shared/released" ]; then export RINGLET_RELEASED="$shared/released"; fi

# Runs an installation with a time limit, because a download can stall. macOS lacks `timeout`.
limited() { if command -v timeout > /dev/null; then timeout --foreground 20m "$@"; else "$@"; fi; }

# A test is skipped if a program that it needs is missing. In CI, that would hide failures.
install_programs() {
  local tier=$1 missing=() program
  for program in chromium rclone redis-server rsync zip unzip; do
    command -v "$program" > /dev/null || missing+=("$program")
  done
  command -v aws > /dev/null || missing+=(awscli)
  command -v mkfs.btrfs > /dev/null || missing+=(btrfs-progs)
  python3 -c 'import boto3' 2> /dev/null || missing+=(python3-boto3)
  if [ "$tier" = release ]; then command -v wine > /dev/null || missing+=(wine wine64); fi
  if [ ${#missing[@]} = 0 ]; then return; fi
  if [ "$(id -u)" != 0 ] || ! command -v apt-get > /dev/null; then
    echo "Install ${missing[*]}, or skip their tests by running: npm test -- --tier $tier" >&2
    return 1
  fi
  echo "Installing ${missing[*]}."
  limited apt-get update -qq > /dev/null
  limited apt-get install -y -qq --no-install-recommends "${missing[@]}" > /dev/null
}

install_dependencies() {
  if [ ! node_modules/.package-lock.json -nt package-lock.json ]; then limited npm ci; fi
}

# The examples in the docs run on the oldest Node.js that package.json allows.
install_oldest_node() {
  local version directory
  version=$(npm pkg get engines.node | tr -d '">=').0
  directory=$PWD/node_modules/.cache/node-$version
  export RINGLET_DOCS_NODE=$directory/node_modules/.bin/node
  if "$RINGLET_DOCS_NODE" --version &> /dev/null; then return; fi
  mkdir -p "$directory"
  echo '{ "allowScripts": { "node": true } }' > "$directory/package.json"
  limited npm install --prefix "$directory" "node@$version"
  "$RINGLET_DOCS_NODE" --version
}

# run_tier TIER [OPTION...]
run_tier() {
  if [[ " $* " =~ \ (-h|--help|--list|--next-round|--save-durations)\  ]]; then
    install_dependencies
  else
    install_programs "$1" &
    install_dependencies
    install_oldest_node
    wait $!
  fi
  # The checks reuse the downloads of `npm ci`.
  export npm_config_prefer_offline=true PATH="$PWD/node_modules/.bin:$PATH"
  exec node test/checks/main.ts --tier "$@"
}
