/**
 * The environment of a reader who follows the docs: the packed package is installed next to the
 * project's dev dependencies, and `npm` and `npx` are replaced by scripts that need no registry.
 */
import fs from 'node:fs';
import path from 'node:path';
import { obtainTarball } from '../../package/packed.ts';
import { createRun } from '../../package/run.ts';
import { projectFolder } from '../project/project-files.ts';

export interface ReaderProject {
  /** Creates an empty directory in which the packages are installed. */
  createDirectory(): string;
  readonly env: NodeJS.ProcessEnv;
}

/**
 * A replacement for `npx` that runs an installed command. It replaces the default ports with the
 * page's free ports.
 */
const npx = `#!/bin/sh
program=$1; shift
if [ "$program $1" = 'ringlet serve' ]; then
  shift; set -- serve --port "$PORT_8000" --redis-port "$PORT_6379" "$@"
elif [ "$program $1" = 'ringlet move' ]; then
  case "$*" in *--from*|*--data*) ;; *) set -- "$@" --from "http://127.0.0.1:$PORT_8000" ;; esac
fi
exec "node_modules/.bin/$program" "$@"
`;

/**
 * A replacement for `npm` whose `install` only checks its arguments. `npm run verify -- package`
 * tests real installs.
 */
const npmScript = (tarball: string): string => `#!/bin/sh
if [ "$1" != install ]; then PATH=\${PATH#*:} exec npm "$@"; fi
shift
for name in "$@"; do
  case $name in
    -*|*/${tarball}|git+*) ;;
    *) [ -e "node_modules/$name" ] || { echo "npm install: unknown package $name"; exit 1; } ;;
  esac
done
`;

/** Builds and installs the package in `root`, which the caller removes. */
export async function createReaderProject(root: string): Promise<ReaderProject> {
  const tarball = await obtainTarball(root, { isQuick: true });
  const modules = path.join(root, 'installed/node_modules');
  fs.mkdirSync(path.join(modules, '.bin'), { recursive: true });
  await createRun(modules)('tar', '-xzf', tarball);
  fs.renameSync(path.join(modules, 'package'), path.join(modules, 'ringlet'));
  const ownModules = path.join(projectFolder, 'node_modules');
  for (const name of fs.readdirSync(ownModules).filter((one) => !one.startsWith('.'))) {
    fs.symlinkSync(path.join(ownModules, name), path.join(modules, name), 'junction');
  }
  const bin = path.join(root, 'bin');
  fs.mkdirSync(bin);
  const main = path.join(modules, 'ringlet/dist/lib/cli/main.js');
  writeScript(path.join(modules, '.bin/ringlet'), `#!/bin/sh\nexec node '${main}' "$@"\n`);
  writeScript(path.join(bin, 'npx'), npx);
  writeScript(path.join(bin, 'npm'), npmScript(path.basename(tarball)));
  // The test runner's own settings must not reach a reader's programs.
  const {
    NODE_OPTIONS: _options,
    RINGLET_NODE_OPTIONS: _threadOptions,
    npm_lifecycle_script: _script,
    ...inherited
  } = process.env;
  // CI runs the examples on the oldest supported Node.js.
  const node = process.env.RINGLET_DOCS_NODE ?? process.execPath;
  const PATH = [bin, path.dirname(node), process.env.PATH].join(path.delimiter);
  return {
    env: { ...inherited, PATH },
    createDirectory() {
      const directory = fs.mkdtempSync(path.join(root, 'page-'));
      fs.symlinkSync(modules, path.join(directory, 'node_modules'), 'junction');
      return directory;
    },
  };
}

function writeScript(file: string, text: string): void {
  fs.writeFileSync(file, text, { mode: 0o755 });
}
