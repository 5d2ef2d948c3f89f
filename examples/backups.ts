/**
 * Backs up a running cluster on a schedule and keeps only the most recent backups. To do the same
 * from cron, use `ringlet backup DATA BACKUPS --keep 7`. See `docs/backups.md`.
 *
 * Run it with `npx node examples/backups.ts`.
 * It creates the directories `./data` and `./backups`.
 */
import fs from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

interface Schedule {
  /** The directory that holds the backups, one subdirectory for each. */
  readonly folder: string;
  /** The delay between the end of one backup and the start of the next, in milliseconds. */
  readonly everyMs: number;
  /** The number of backups to keep. Backups of other clusters are never deleted. */
  readonly keep: number;
}

/**
 * Takes a backup immediately and then at every interval, until `signal` is aborted. A failed backup
 * is logged and does not stop the schedule.
 */
export async function backUp(
  cluster: Cluster,
  { folder, everyMs, keep }: Schedule,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await cluster.backup(folder, { keep });
    } catch (error) {
      console.error('Backup failed:', error);
    }
    // Node.js fires a timer immediately if its delay exceeds this limit of about 25 days.
    const pauseMs = Math.min(everyMs, 2 ** 31 - 1);
    await sleep(pauseMs, null, { signal, ref: false }).catch(() => {});
  }
}

const cluster = await Cluster.open({ dataDir: './data', nodes: 3 });
await cluster.map('teas').set('green', { minutes: 2 });
const stop = new AbortController();
const done = backUp(cluster, { folder: './backups', everyMs: 50, keep: 2 }, stop.signal);
await sleep(1500);
stop.abort();
await done;
await cluster.close();

const backups = await fs.readdir('./backups');
console.log(backups.length); // 2
await Cluster.restore('./backups', './restored');
const restored = await Cluster.open({ dataDir: './restored' });
console.log(await restored.map('teas').get('green')); // { minutes: 2 }
await restored.close();
