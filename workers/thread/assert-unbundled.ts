/**
 * Refuses to run in a bundle, or in a copy of the package that lacks files. Threads and the native module are
 * loaded from files beside this one. This check has to run before they are loaded, because they would fail
 * with errors that do not name the cause.
 */
import fs from 'node:fs';
import { codeOf, messageOf, RingletError } from '../../lib/core/errors.ts';

/**
 * The address of this module. A CommonJS bundle cannot tell it; then it is `null`.
 *
 * @throws {RingletError} RINGLET_BUNDLED, RINGLET_FILES_MISSING
 */
export function assertUnbundled(moduleUrl: string | null = import.meta.url ?? null): void {
  const exists = (name: string) => moduleUrl !== null && fs.existsSync(new URL(name, moduleUrl));
  if (exists('thread-entry.js') || exists('thread-entry.ts')) return;
  // A module of a bundle may have the address that it had before, but the package is not there then.
  const isPackage = PACKAGE_ADDRESS.test(moduleUrl ?? '') && exists('../../../package.json');
  throw isPackage ? filesMissingError() : bundledError();
}

const PACKAGE_ADDRESS = /\/node_modules\/ringlet\/dist\/workers\/thread\/[^/]*$/;

function filesMissingError(): RingletError {
  const problem =
    'The installed `ringlet` package is incomplete: the files that its worker threads load are missing';
  const advice =
    'Copy the whole `node_modules/ringlet` directory, or install the package where the application runs. With Next.js, add it to `outputFileTracingIncludes`.';
  return new RingletError('RINGLET_FILES_MISSING', problem, { advice });
}

/** The error of a thread that does not find its files. */
const MISSING_FILE = /(?:Cannot find module|Failed to resolve module specifier) .*thread-entry/s;

const missingCodes = [
  'MODULE_NOT_FOUND',
  'ERR_MODULE_NOT_FOUND',
  // Webpack makes an address for browsers of the one that the thread has.
  'ERR_UNSUPPORTED_RESOLVE_REQUEST',
];

/**
 * Explains why a thread did not start. Next.js gives modules of a bundle the addresses that they had
 * before, where {@link assertUnbundled} finds all files, but threads look for them elsewhere.
 *
 * @returns `null` if it has another reason
 */
export function explainMissingFile(error: unknown): RingletError | null {
  const isMissing = missingCodes.includes(codeOf(error) ?? '');
  return isMissing && MISSING_FILE.test(messageOf(error)) ? bundledError(error) : null;
}

function bundledError(cause?: unknown): RingletError {
  const problem = 'Ringlet was included in a bundle, so its worker threads cannot load their files';
  const advice =
    "Exclude `ringlet` from the bundle: set `serverExternalPackages: ['ringlet']` in Next.js, or the `external` option in other bundlers.";
  return new RingletError('RINGLET_BUNDLED', problem, { cause, advice });
}
