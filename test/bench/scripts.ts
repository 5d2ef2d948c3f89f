/** Runs benchmark scripts for smoke tests, whose data is too small for meaningful figures. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';

export async function run(file: string, ...parameters: string[]): Promise<string> {
  const script = new URL(`../../bench/${file}`, import.meta.url).pathname;
  const { stdout } = await promisify(execFile)(process.execPath, [script, ...parameters]);
  return stdout;
}

export const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-bench-test-'));
test.after.always(() => fs.rmSync(folder, { recursive: true }));

/** Runs a command that is expected to fail. */
export async function fail(
  file: string,
  ...parameters: string[]
): Promise<{ code: number; stdout: string; stderr: string }> {
  try {
    await run(file, ...parameters);
  } catch (error) {
    return error as { code: number; stdout: string; stderr: string };
  }
  throw new Error(`${file} ${parameters.join(' ')} did not fail`);
}

/**
 * Creates a directory that looks like a built checkout, but uses the sources of this one.
 * @param patch Code that changes each map, bucket or job queue, which it receives as `store`.
 */
export function createCheckout(patch: string): string {
  const directory = fs.mkdtempSync(path.join(folder, 'checkout-'));
  const source = (file: string) => JSON.stringify(import.meta.resolve(`../../lib/${file}`));
  const library = `
    import { Cluster as Original } from ${source('index.ts')};
    export { bytes } from ${source('index.ts')};
    export const Cluster = {
      async open(options) {
        const cluster = await Original.open(options);
        for (const kind of ['map', 'bucket']) {
          const open = cluster[kind].bind(cluster);
          cluster[kind] = (...given) => {
            const store = open(...given);
            ${patch};
            return store;
          };
        }
        return cluster;
      },
    };`;
  const jobs = `
    import { JobQueue as Original } from ${source('adapters/jobs.ts')};
    export function JobQueue(...given) {
      const store = new Original(...given);
      ${patch};
      return store;
    }`;
  const write = (file: string, text: string) => fs.writeFileSync(path.join(directory, file), text);
  fs.mkdirSync(path.join(directory, 'dist/lib/adapters'), { recursive: true });
  fs.copyFileSync(
    new URL('../../package.json', import.meta.url),
    path.join(directory, 'package.json'),
  );
  write('dist/lib/index.js', library);
  write('dist/lib/adapters/jobs.js', jobs);
  return directory;
}
