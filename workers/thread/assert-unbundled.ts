/**
 * Detects that Ringlet was bundled, or that its installed package lacks files. Worker threads and
 * the native module are loaded from files next to this one. The check must run before they load,
 * because their own errors would not explain the cause.
 */
import fs from 'node:fs';
import { codeOf, messageOf, RingletError } from '../../lib/core/errors.ts';

/**
 * Throws unless the entry file of the worker threads is next to this module.
 *
 * @param moduleUrl The URL of this module, which is `null` in a CommonJS bundle.
 * @throws {RingletError} RINGLET_BUNDLED, RINGLET_FILES_MISSING
 */
export function assertUnbundled(moduleUrl: string | null = import.meta.url ?? null): void {
  if (moduleUrl !== null && hasEntryFile(moduleUrl)) return;
  // A bundled module may keep its original URL, but then the package itself does not exist there.
  const isPackage =
    moduleUrl !== null &&
    PACKAGE_ADDRESS.test(moduleUrl) &&
    fs.existsSync(new URL('../../../package.json', moduleUrl));
  throw isPackage ? filesMissingError() : bundledError();
}

function hasEntryFile(moduleUrl: string): boolean {
  return ['thread-entry.js', 'thread-entry.ts'].some((name) =>
    fs.existsSync(new URL(name, moduleUrl)),
  );
}

const PACKAGE_ADDRESS = /\/node_modules\/ringlet\/dist\/workers\/thread\/[^/]*$/;

function filesMissingError(): RingletError {
  const problem =
    'The installed `ringlet` package is incomplete: the files that its worker threads load are missing';
  const advice =
    'Copy the whole `node_modules/ringlet` directory, or install the package where the application runs. With Next.js, add it to `outputFileTracingIncludes`.';
  return new RingletError('RINGLET_FILES_MISSING', problem, { advice });
}

/** Matches the error message of a worker thread that cannot find its entry file. */
const MISSING_FILE = /(?:Cannot find module|Failed to resolve module specifier) .*thread-entry/s;

const missingCodes = [
  'MODULE_NOT_FOUND',
  'ERR_MODULE_NOT_FOUND',
  // This code occurs because webpack turns the thread's file URL into a browser URL.
  'ERR_UNSUPPORTED_RESOLVE_REQUEST',
];

/**
 * Explains a thread's failure to start if bundling caused it. Next.js keeps the original URLs of
 * bundled modules, so {@link assertUnbundled} finds all files, but threads look for them elsewhere.
 *
 * @returns `null` if the error has another cause
 */
export function explainMissingFile(error: unknown): RingletError | null {
  const isMissing = missingCodes.includes(codeOf(error) ?? '');
  return isMissing && MISSING_FILE.test(messageOf(error)) ? bundledError(error) : null;
}

/**
 * Explains a failure to load code if the package was replaced or removed under this process.
 *
 * @param wasComplete True if bundling has been ruled out as the cause of missing files.
 * @returns `null` if the error has another cause
 */
export function explainChangedPackage(cause: unknown, wasComplete: boolean): RingletError | null {
  const code = codeOf(cause) ?? '';
  const advice = 'Restart this process once the installation is complete.';
  if (code === 'RINGLET_OTHER_RELEASE') return new RingletError(code, messageOf(cause), { advice });
  // The entry file existed when the cluster was opened, so its absence also rules out bundling.
  if (!missingCodes.includes(code) || (!wasComplete && hasEntryFile(import.meta.url))) return null;
  // The importer is omitted, because it can be the long data URL of a thread's start script.
  const [missing] = messageOf(cause).split(' imported from ');
  const problem = `Files that Ringlet needs are missing, possibly because the package was replaced after this process started: ${missing}`;
  return new RingletError('RINGLET_FILES_MISSING', problem, { cause, advice });
}

function bundledError(cause?: unknown): RingletError {
  const problem = 'Ringlet was included in a bundle, so its worker threads cannot load their files';
  const advice =
    "Exclude `ringlet` from the bundle: set `serverExternalPackages: ['ringlet']` in Next.js, or the `external` option in other bundlers.";
  return new RingletError('RINGLET_BUNDLED', problem, { cause, advice });
}
