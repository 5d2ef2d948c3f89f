/** Builds the package, and imports its public entry points from either the build or the sources. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type * as Jobs from '../../lib/adapters/jobs.ts';
import type * as Ringlet from '../../lib/index.ts';

/** The root directory of the checkout that contains this file. */
export const OWN_CHECKOUT = fileURLToPath(new URL('../../', import.meta.url));

/** Builds this checkout without checking its types. */
export async function buildPackage(signal?: AbortSignal): Promise<void> {
  try {
    await promisify(execFile)(process.execPath, ['build.js', '--no-check'], {
      cwd: OWN_CHECKOUT,
      signal,
    });
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  }
}

/**
 * Imports the entry point `ringlet`.
 * @param isBuilt True for the built package, or false for the sources, whose types Node.js must
 * strip first.
 * @param checkout The root directory of the checkout to import from.
 */
export function importPackage(isBuilt: boolean, checkout = OWN_CHECKOUT): Promise<typeof Ringlet> {
  return importEntry('.', isBuilt, checkout);
}

/** Imports the entry point `ringlet/jobs`, for use with a cluster from {@link importPackage}. */
export function importJobs(isBuilt: boolean, checkout = OWN_CHECKOUT): Promise<typeof Jobs> {
  return importEntry('./jobs', isBuilt, checkout);
}

/** Imports a module of `examples/`, such as `blog/schema`, which uses the same copy of the package. */
export function importExample<Module>(
  name: string,
  isBuilt: boolean,
  checkout: string,
): Promise<Module> {
  const file = isBuilt ? `dist/examples/${name}.js` : `examples/${name}.ts`;
  return import(pathToFileURL(`${checkout}/${file}`).href);
}

/** Finds the file in the checkout's `exports`, because another commit may have another layout. */
function importEntry<Entry>(subpath: string, isBuilt: boolean, checkout: string): Promise<Entry> {
  const { exports } = JSON.parse(fs.readFileSync(`${checkout}/package.json`, 'utf8'));
  const built: string = exports[subpath].default;
  const file = isBuilt ? built : built.replace(/dist\/(.*)js$/, '$1ts');
  return import(pathToFileURL(`${checkout}/${file}`).href);
}
