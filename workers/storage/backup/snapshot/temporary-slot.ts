/**
 * The replication slot of a one-time snapshot. It expires a minute after its last renewal, so a
 * killed command does not make the stores retain their logs for a day. The file is backdated for that
 * purpose, which also works with an application that runs an earlier release.
 */
import fs from 'node:fs';
import path from 'node:path';
import { hostTime } from '../../../system/host-time.ts';
import { drawSalt } from '../../wal/log-file.ts';
import {
  type ReplicationSlot,
  removeSlotFile,
  SLOT_AGE_MS_MAX,
  SLOT_PREFIX,
  writeSlotFile,
} from '../../wal/replication-slots.ts';

const NAME_PREFIX = `${SLOT_PREFIX}snapshot-`;
const LIFETIME_MS = 60_000;

export class TemporarySlot {
  private readonly name = `${NAME_PREFIX}${drawSalt().toString(16)}.json`;
  private readonly files = new Set<string>();

  /** Writes or renews the slot. It has no effect in a read-only directory. */
  write(directories: readonly string[], commits: ReplicationSlot['commits']): void {
    const text = JSON.stringify({ commits, copying: null } satisfies ReplicationSlot);
    for (const directory of directories) {
      const file = path.join(directory, this.name);
      if (!this.files.has(file)) removeExpiredSlots(directory);
      this.files.add(file);
      writeSlotFile(file, text, hostTime.wallMs - SLOT_AGE_MS_MAX + LIFETIME_MS);
    }
  }

  remove(): void {
    for (const file of this.files) removeSlotFile(file);
  }
}

function removeExpiredSlots(directory: string): void {
  try {
    for (const name of fs.readdirSync(directory).filter((one) => one.startsWith(NAME_PREFIX))) {
      const file = path.join(directory, name);
      if (hostTime.wallMs - fs.statSync(file).mtimeMs > SLOT_AGE_MS_MAX) removeSlotFile(file);
    }
  } catch {
    // An expired slot has no effect, and the next snapshot tries to remove it again.
  }
}
