/** Copies a loaded data directory, so that each run of a benchmark starts from the same state. */
import fs from 'node:fs';
import path from 'node:path';
import { syncFile } from '../../workers/system/sync-files.ts';

/** Without the fsyncs, the operating system would write the copy during the measurement. */
export function copyDurably(source: string, target: string): void {
  fs.cpSync(source, target, { recursive: true });
  for (const entry of fs.readdirSync(target, { withFileTypes: true })) {
    if (entry.isFile()) syncFile(path.join(target, entry.name));
  }
}
