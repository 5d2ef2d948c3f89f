/**
 * Builds the environment of the test command. It points all clients at the server of `ringlet try`,
 * whatever the project has configured, and makes every Node.js and Python process load a preload
 * module first.
 */
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { quoteNodeOption } from '../../../workers/system/node-options.ts';
import { readEnvFiles } from '../../emulators/endpoint-variables.ts';
import { clearMarker, redirectClients, TRY_MARK } from '../../emulators/test-environment.ts';
import { quoteForSh } from './command-line.ts';

type Environment = NodeJS.ProcessEnv;

interface Addresses {
  readonly url: string;
  readonly redisUrl: string;
}

/**
 * The directory with `sitecustomize.py`, which Python loads at startup if it is on `PYTHONPATH`.
 */
const PYTHON_DIRECTORY = fileURLToPath(new URL('./preload/python', import.meta.url));

/**
 * Returns variables that make Turborepo and Nx rerun unchanged tests, and keep results with faults
 * out of their caches. The Nx daemon is disabled because it would pass this run's environment to
 * later runs.
 */
const withoutCaches = (directory: string) => ({
  TURBO_FORCE: 'true',
  TURBO_CACHE_DIR: path.join(directory, 'turbo'),
  TURBO_REMOTE_CACHE_READ_ONLY: 'true',
  NX_SKIP_NX_CACHE: 'true',
  NX_DAEMON: 'false',
});

/**
 * Returns the environment variables for the test command.
 * @param given Variables to set in addition to the server's addresses.
 * @param directory The run's directory.
 * @param setsRegion False to leave `AWS_REGION` as it is.
 */
export function environmentOf(
  server: Addresses,
  given: Readonly<Record<string, string>>,
  directory: string,
  setsRegion = true,
): Environment {
  const env: Environment = { ...process.env };
  clearMarker(env);
  redirectClients(env, server, TRY_MARK, readEnvFiles(process.cwd()));
  // Other AWS services use this endpoint too, and the preload module redirects only DynamoDB's requests.
  env.AWS_ENDPOINT_URL = process.env.AWS_ENDPOINT_URL;
  if (!setsRegion && !process.env.AWS_REGION) delete env.AWS_REGION;
  // Python's clients would otherwise send even loopback requests through a configured proxy.
  for (const name of ['NO_PROXY', 'no_proxy'])
    env[name] = joined(process.env[name], ',', '127.0.0.1,localhost');
  env.PYTHONPATH = joined(PYTHON_DIRECTORY, path.delimiter, env.PYTHONPATH ?? '');
  env.GOFLAGS = joined(env.GOFLAGS, ' ', '-count=1');
  Object.assign(env, withoutCaches(directory), given);
  const option = preloadOption(env, directory);
  env.NODE_OPTIONS = joined(env.NODE_OPTIONS, ' ', option.map(quoteNodeOption).join(' '));
  if (process.platform !== 'win32') {
    const first = writeNodeShim(directory, option);
    env.PATH = joined(first, path.delimiter, env.PATH ?? '');
  }
  return env;
}

function joined(first: string | undefined, separator: string, second: string): string {
  return [first, second].filter(Boolean).join(separator);
}

/**
 * Writes a loader script for the preload module, and returns the Node.js option that runs the
 * loader.
 *
 * Some tools pass `NODE_OPTIONS` to their children but drop most other variables, so the loader
 * restores the dropped variables. The loader is stored next to the run's directory and is never
 * deleted. A process that outlives the run could not start Node.js without that file.
 *
 * In a source checkout, the preload module is TypeScript and needs a Node.js release that can run
 * it. The published package has one CommonJS file that works on all releases.
 */
function preloadOption(env: Environment, directory: string): [flag: string, value: string] {
  const isSource = import.meta.url.endsWith('.ts');
  const name = isSource ? './preload/preload.ts' : './preload/preload.cjs';
  const preload = new URL(name, import.meta.url);
  const changed = Object.entries(env).filter(([one, value]) => process.env[one] !== value);
  const restore = `if (!process.env.RINGLET_TRY) Object.assign(process.env, ${JSON.stringify(Object.fromEntries(changed))});`;
  const file = `${directory}.${isSource ? 'mjs' : 'cjs'}`;
  const load = isSource
    ? `await import(${JSON.stringify(preload.href)});`
    : `require(${JSON.stringify(fileURLToPath(preload))});`;
  fs.writeFileSync(file, `${restore}\n${load}\n`);
  return isSource ? ['--import', pathToFileURL(file).href] : ['--require', file];
}

/**
 * Writes a `node` shim for the front of `PATH`, and returns its directory. The shim starts the real
 * `node` with the preload option, which is needed when a script overwrites `NODE_OPTIONS`, as is
 * common for Jest's `--experimental-vm-modules`.
 */
function writeNodeShim(directory: string, option: readonly string[]): string {
  const own = `${directory}.bin`;
  fs.mkdirSync(own, { recursive: true });
  const script = `#!/bin/sh
case "$NODE_OPTIONS" in
  *${path.basename(directory)}*) ;;
  *) set -- ${option.map(quoteForSh).join(' ')} "$@" ;;
esac
IFS=:
for folder in $PATH; do
  if [ "$folder" != ${quoteForSh(own)} ] && [ -x "$folder/node" ]; then exec "$folder/node" "$@"; fi
done
echo 'node: not found' >&2
exit 127
`;
  fs.writeFileSync(path.join(own, 'node'), script, { mode: 0o755 });
  return own;
}
