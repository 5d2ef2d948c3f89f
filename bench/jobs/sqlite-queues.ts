/**
 * The baseline of the job benchmark: a minimal, unreplicated job queue on better-sqlite3 in WAL
 * mode. Adding, claiming and deleting a job each take one fsynced commit. A claimed job becomes due
 * again when its lease expires.
 */
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import Database from 'better-sqlite3';
import type { Queue, Queues, Task } from './queue.ts';

const LEASE_MS = 60_000;
/**
 * The busy timeout is long because SQLite's locking is not fair, so a process can be starved for a
 * whole phase.
 */
const BUSY_MS = 600_000;
/**
 * The interval at which a worker yields to the event loop so that timers can fire. Yielding after
 * every job would inflate SQLite's cost.
 */
const YIELD_MS = 10;

interface ClaimedRow {
  readonly id: number;
  readonly task: string;
}

export function openSqliteQueues(): Queues {
  const db = new Database(path.join(os.tmpdir(), 'jobs.db'), { timeout: BUSY_MS });
  db.pragma('journal_mode = WAL');
  db.pragma('synchronous = FULL');
  return { open: (name) => openQueue(db, name), close: async () => void db.close() };
}

function openQueue(db: Database.Database, name: string): Queue {
  const table = `"${name}"`;
  db.exec(`
    CREATE TABLE IF NOT EXISTS ${table} (
      id INTEGER PRIMARY KEY, task TEXT NOT NULL, due INTEGER NOT NULL, attempts INTEGER NOT NULL DEFAULT 0
    );
    CREATE INDEX IF NOT EXISTS "${name} by due" ON ${table} (due)`);
  const insert = db.prepare(`INSERT INTO ${table} (task, due) VALUES (?, ?)`);
  const take = db.prepare<[number, number], ClaimedRow>(`
    UPDATE ${table} SET due = ?, attempts = attempts + 1
    WHERE id = (SELECT id FROM ${table} WHERE due <= ? ORDER BY due, id LIMIT 1)
    RETURNING id, task`);
  const remove = db.prepare(`DELETE FROM ${table} WHERE id = ?`);
  const add = (task: Task) => insert.run(JSON.stringify(task), Date.now());
  return {
    add: async (task) => add(task),
    fill: async (task, count) =>
      db.transaction(() => {
        for (let index = 0; index < count; index++) add(task);
      })(),
    async work(handle, { concurrency, signal }) {
      const carryOut = async ({ id, task }: ClaimedRow) => {
        await handle(JSON.parse(task) as Task);
        remove.run(id);
      };
      let yieldedMs = performance.now();
      while (!signal.aborted) {
        const rows: ClaimedRow[] = [];
        while (rows.length < concurrency) {
          const nowMs = Date.now();
          const row = take.get(nowMs + LEASE_MS, nowMs);
          if (row === undefined) break;
          rows.push(row);
        }
        await Promise.all(rows.map(carryOut));
        if (performance.now() - yieldedMs < YIELD_MS) continue;
        await setImmediate();
        yieldedMs = performance.now();
      }
    },
  };
}
