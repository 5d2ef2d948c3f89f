/**
 * Runs each session in a new process. The records are loaded once, and a session works on a copy of
 * them, so that neither an earlier run nor an interrupted one affects it.
 */
import { hash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { syncFile } from '../../workers/system/sync-files.ts';
import { ask, closeChildren, startChild } from '../harness/children.ts';
import { cacheFiles } from '../harness/page-cache.ts';
import type { SessionSetup, Step } from './phases.ts';

export type Session = <Result>(step: Step) => Promise<Result>;

/** Returns the directory below `root` that holds the loaded records, and loads them if necessary. */
export async function ensureLoaded(setup: SessionSetup, root: string): Promise<string> {
  const { api, records, valueBytes, checkout, options, dataDir } = setup;
  const variant = hash('sha256', JSON.stringify([checkout.directory, options])).slice(0, 8);
  const loaded = path.join(root, `${api}-${records}x${valueBytes}-${variant}`);
  if (!fs.existsSync(loaded)) {
    process.stderr.write(`Loading ${loaded}\n`);
    await withSession(setup, null, (session) => session('load'));
    fs.renameSync(dataDir, loaded);
  }
  return loaded;
}

/** @param loaded The directory to copy, or `null` to start with an empty cluster. */
export async function withSession<Result>(
  setup: SessionSetup,
  loaded: string | null,
  work: (session: Session) => Promise<Result>,
): Promise<Result> {
  fs.rmSync(setup.dataDir, { recursive: true, force: true });
  if (loaded !== null) {
    copyDurably(loaded, setup.dataDir);
    await cacheFiles(setup.dataDir);
  }
  const child = await startChild(new URL('session-process.ts', import.meta.url), setup, {});
  const result = await work((kind) => ask(child, { kind }));
  await closeChildren([child]);
  return result;
}

/** Without the fsyncs, the operating system would write the copy during the measurement. */
export function copyDurably(source: string, target: string): void {
  fs.cpSync(source, target, { recursive: true });
  for (const entry of fs.readdirSync(target, { withFileTypes: true })) {
    if (entry.isFile()) syncFile(path.join(target, entry.name));
  }
}
