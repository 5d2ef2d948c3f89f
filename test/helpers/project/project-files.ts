/** Reads the project's files by their paths relative to the project root. */
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

/** The project's root directory. */
export const projectFolder = fileURLToPath(new URL('../../..', import.meta.url));

/** Reads a project file as a string. */
export function readText(file: string): string {
  return fs.readFileSync(path.join(projectFolder, file), 'utf8');
}

/** Returns true if the project has this file or directory. */
export function isThere(file: string): boolean {
  return fs.existsSync(path.join(projectFolder, file));
}
