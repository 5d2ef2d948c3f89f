/**
 * Loads test files into this process, as `full.config.js` lists them. Their tests run one after the other, so
 * that none waits for the work of another. Hooks run before the first test of all files, and after the last.
 *
 * Invariant: a test leaves the process as it has found it. Otherwise it fails, and not some later one.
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
 * Declares the tests of all listed files of some folders.
 *
 * @throws {Error} if there are none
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
    // As in a process of its own, a file's serial tests come first.
    const rank = ({ modifiers }: Declaration) => (modifiers.includes('serial') ? 0 : 1);
    for (const one of declared.toSorted((a, b) => rank(a) - rank(b))) declare(file, one);
  }
  let found = processState();
  test.afterEach.always('the process is as it was', (t) => {
    const before = found;
    found = processState();
    t.deepEqual(found, before);
  });
}

/** The settings that all later tests of this process inherit. */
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
