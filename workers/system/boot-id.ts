/**
 * Identifies the current boot of the machine. After a reboot, a store may lack the commits that
 * were not fsynced.
 */
import fs from 'node:fs';
import os from 'node:os';
import { nameBoot } from '../../lib/core/store/boot.ts';
import { hostTime } from './host-time.ts';
import { randomBytes } from './random.ts';

/**
 * Returns the boot ID, for {@link isSameBoot}. Linux provides one, and elsewhere it is derived from
 * the boot time. If that is unknown too, each call returns a new ID, as if the machine had
 * rebooted.
 */
export function readBootId(): string {
  return systemBootId() ?? nameByTime();
}

/** Returns the operating system's own boot ID, or `null` if it has none. */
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
