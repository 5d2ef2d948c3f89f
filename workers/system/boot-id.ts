/**
 * Identifies the current boot of the machine. After another boot a store may lack commits that were
 * not synced.
 */
import fs from 'node:fs';
import os from 'node:os';
import { nameBoot } from '../../lib/core/store/boot.ts';
import { hostTime } from './host-time.ts';
import { randomBytes } from './random.ts';

/**
 * The name of the boot, for {@link isSameBoot}. On Linux the system has one; elsewhere it is made
 * of the boot's time. Where that is unknown too, each call gives another name, as if the machine
 * had been restarted.
 */
export function readBootId(): string {
  return systemBootId() ?? nameByTime();
}

/** The system's own name for the boot; `null` if it has none. */
export function systemBootId(): string | null {
  if (process.platform !== 'linux') return null;
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    return null;
  }
}

function nameByTime(): string {
  try {
    return nameBoot(hostTime.wallMs, os.uptime());
  } catch {
    return randomBytes(16).toString('hex');
  }
}
