/**
 * Loads several test files into one process, as listed by `full.config.js`. Their tests run
 * serially, so that no test is slowed down by another. The `before` hooks of all files run before
 * the first test, and the `after` hooks run after the last.
 *
 * Invariant: every test restores the process's global state. A test that does not restore it fails,
 * instead of breaking a later test.
 */
import { registerHooks } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { projectFolder } from '../helpers/project/project-files.ts';
import { type Declaration, declarations } from './noted-ava.ts';
import './reused-threads.ts';

type Chain = ((...given: unknown[]) => void) & { readonly [modifier: string]: Chain };

const url = new URL('./noted-ava.ts', import.meta.url).href;

registerHooks({
  resolve: (name, context, next) =>
    name === 'ava' ? { url, shortCircuit: true } : next(name, context),
});

/**
 * Imports the test files in the given directories that `RINGLET_TOGETHER` lists, and registers
 * their tests with AVA.
 * @throws {Error} if no listed file is in these directories
 */
export async function loadTests(...folders: readonly string[]): Promise<void> {
  const listed = process.env.RINGLET_TOGETHER?.split(',') ?? [];
  const files = listed.filter((file) => folders.some((folder) => file.startsWith(`${folder}/`)));
  if (files.length === 0)
    throw new Error('This file runs only in `npm test` and `npm run test:full`.');
  const byFile = new Map<string, Declaration[]>();
  for (const file of files) {
    await import(pathToFileURL(path.join(projectFolder, file)).href);
    if (declarations.length === 0) throw new Error(`${file} has declared no test`);
    byFile.set(file, declarations.splice(0));
  }
  for (const [file, declared] of byFile) {
    // A file's serial tests run first, as they would if AVA ran the file in its own process.
    const rank = ({ modifiers }: Declaration) => (modifiers.includes('serial') ? 0 : 1);
    for (const one of declared.toSorted((a, b) => rank(a) - rank(b))) declare(file, one);
  }
  let found = processState();
  test.afterEach.always('the test restores the global state of the process', (t) => {
    const before = found;
    found = processState();
    t.deepEqual(found, before);
  });
}

/** Returns the process-wide state that later tests would inherit. */
function processState(): Record<string, unknown> {
  return {
    priority: os.getPriority(),
    folder: process.cwd(),
    stackTraceLimit: Error.stackTraceLimit,
  };
}

function declare(file: string, { modifiers, given }: Declaration): void {
  const [title, ...rest] = given;
  const chain = modifiers
    .filter((name) => name !== 'serial')
    .reduce((before, name) => before[name]!, test.serial as unknown as Chain);
  const name = path.basename(file, '.test.ts');
  chain(typeof title === 'string' ? `${name} › ${title}` : title, ...rest);
}
