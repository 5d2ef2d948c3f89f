/**
 * Detects which of the other stores can be benchmarked on this machine. Their servers must already
 * be installed. Missing client libraries are installed automatically in `bench/ycsb/clients`,
 * separately from the project's dependencies.
 */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { findProgram, variableOf } from '../harness/servers.ts';

const folder = fileURLToPath(new URL('clients/', import.meta.url));

/** The software that must be installed to benchmark a store. */
export interface Prerequisites {
  /** The server executable, and the Debian package that provides it. */
  readonly server?: { readonly program: string; readonly debianPackage: string };
  /** The npm packages of the store's client. */
  readonly packages: readonly string[];
}

/** Loads a client library. The caller declares its types, because it may not be installed. */
export const requireClient: (name: string) => unknown = createRequire(folder);

/**
 * Installs missing client libraries, and returns the stores that still cannot run, each with
 * the reason.
 * @param stores The prerequisites of each store, by name.
 * @param remark Called with a message for each installation and each skipped store.
 */
export function findAbsent(
  stores: Readonly<Record<string, Prerequisites>>,
  remark: (line: string) => void,
): Map<string, string> {
  const names = Object.keys(stores);
  const absent = new Map<string, string>();
  for (const name of names) {
    const problem = serverProblem(stores[name]!);
    if (problem !== null) absent.set(name, problem);
  }
  const lackClients = () =>
    names.filter((name) => !absent.has(name) && !hasPackages(stores[name]!));
  if (lackClients().length > 0) {
    remark(
      'Installing the client libraries of the other stores with `npm ci` in bench/ycsb/clients.',
    );
    installClients();
  }
  for (const name of lackClients()) {
    absent.set(
      name,
      'Its client library could not be installed. Run `npm ci` in bench/ycsb/clients to see why.',
    );
  }
  for (const [name, problem] of absent) remark(`Skipping ${name}. ${problem}`);
  return absent;
}

function serverProblem({ server }: Prerequisites): string | null {
  if (server === undefined || findProgram(server.program) !== null) return null;
  const { program, debianPackage } = server;
  const variable = variableOf(program);
  const named = process.env[variable];
  if (named !== undefined)
    return `${variable} is set to ${named}, which is not an executable file. Correct or unset it.`;
  return `Cannot find ${program}. Run \`apt-get install ${debianPackage}\`, or set ${variable} to its path.`;
}

/** Returns true if all npm packages of a store are installed. */
export function hasPackages({ packages }: Prerequisites): boolean {
  return packages.every((client) => fs.existsSync(`${folder}node_modules/${client}/package.json`));
}

/**
 * Installs the client libraries with `npm ci`, sending its output to stderr. Install scripts are
 * disabled because no package needs a build.
 */
function installClients(): void {
  const parameters = ['ci', '--ignore-scripts', '--no-audit', '--no-fund'];
  spawnSync('npm', parameters, { cwd: folder, stdio: ['ignore', 2, 2] });
}
