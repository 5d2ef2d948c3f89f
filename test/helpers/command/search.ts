/** Runs `ringlet sim --workload` and `ringlet bench` on modules that a test writes. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { temporaryFolder } from '../store/store-fixture.ts';
import { runCommand } from './command.ts';

export const bugOf = (name: string) =>
  path.join(import.meta.dirname, '../../data/bugs', `${name}.mts`);

export async function run(words: readonly string[], env = {}) {
  const { status, stdout, stderr } = await runCommand([...words, '--json'], { env });
  return { status, stderr, ...JSON.parse(stdout || '{}') };
}

/** Returns the arguments of a command that a report prints. */
export const wordsOf = (command: string) =>
  command
    .match(/"[^"]*"|\S+/g)!
    .slice(2)
    .map((word) => word.replaceAll('"', ''));

/** Writes files into a new folder, and returns the path of the first. */
export function filesOf(t: ExecutionContext, files: Record<string, string>): string {
  const folder = temporaryFolder(t);
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
    fs.writeFileSync(path.join(folder, name), text);
  }
  return path.join(folder, Object.keys(files)[0]!);
}

export const at = (...events: string[]) => events.flatMap((event) => ['--at', event]);
