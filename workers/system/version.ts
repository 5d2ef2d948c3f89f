/**
 * The version of the running code. It is read once, when the package is loaded, because an upgrade
 * can replace the package.json of a running process.
 */
import { readFileSync } from 'node:fs';

export const packageVersion: string = readVersion();

function readVersion(): string {
  // The package.json is two directories above this source file, and three above the built file.
  for (const path of ['../../package.json', '../../../package.json']) {
    try {
      const text = readFileSync(new URL(path, import.meta.url), 'utf8');
      return String((JSON.parse(text) as { version: unknown }).version);
    } catch {
      // The package.json is not at this path, so the next one is tried.
    }
  }
  return 'unknown';
}
