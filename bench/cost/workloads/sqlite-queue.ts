/**
 * The baseline of the job workload: a minimal job queue on SQLite. Adding, claiming and deleting a
 * job each take one commit. A claimed job becomes due again when its lease expires.
 */
import { setImmediate } from 'node:timers/promises';
import type Database from 'better-sqlite3';
import type { Queue } from './queue.ts';

/** The lease is never renewed, so it must outlast the turns of the other sides. */
const LEASE_MS = 3_600_000;

interface ClaimedRow {
  readonly id: number;
  readonly task: string;
}

export function sqliteQueue<Task>(db: Database.Database): Queue<Task> {
  db.exec(`
    CREATE TABLE IF NOT EXISTS jobs (
      id INTEGER PRIMARY KEY, task TEXT NOT NULL, due INTEGER NOT NULL, attempts INTEGER NOT NULL DEFAULT 0
    );
    CREATE INDEX IF NOT EXISTS jobs_by_due ON jobs (due)`);
  const insert = db.prepare('INSERT INTO jobs (task, due) VALUES (?, ?)');
  const claim = db.prepare<[number, number], ClaimedRow>(`
    UPDATE jobs SET due = ?, attempts = attempts + 1
    WHERE id = (SELECT id FROM jobs WHERE due <= ? ORDER BY due, id LIMIT 1)
    RETURNING id, task`);
  const remove = db.prepare('DELETE FROM jobs WHERE id = ?');
  const count = db.prepare<[], number>('SELECT count(*) FROM jobs').pluck();
  return {
    add: (task) => insert.run(JSON.stringify(task), Date.now()),
    async work(handle, { concurrency, signal }) {
      const runJobs = async () => {
        while (!signal.aborted) {
          const nowMs = Date.now();
          const job = claim.get(nowMs + LEASE_MS, nowMs);
          // While this process waited for the lock, others may have run all jobs that were due.
          if (job === undefined) await setImmediate();
          else {
            await handle(JSON.parse(job.task));
            remove.run(job.id);
          }
        }
      };
      await Promise.all(Array.from({ length: concurrency }, runJobs));
    },
    count: () => count.get()!,
  };
}
