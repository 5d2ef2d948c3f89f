/** Loads several stores once, and runs a sequence of workloads on them. */
import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { compareSessions } from '../../lib/benchmarking/modes/comparison.ts';
import type { BenchArguments } from '../../lib/benchmarking/options/arguments.ts';
import type { BenchPlan } from '../../lib/benchmarking/plan/plan.ts';
import { createSessions, Session } from '../../lib/benchmarking/run/session.ts';
import { openSqlite } from '../../lib/benchmarking/targets/sqlite.ts';
import type { Target } from '../../lib/benchmarking/targets/target.ts';
import { phaseJudge } from '../../lib/benchmarking/verdicts/judge-phase.ts';
import { cacheFiles } from '../harness/page-cache.ts';
import {
  CLIENT_COUNT,
  FIRST_WARMUP_FACTOR,
  LONG_RUN_FACTOR,
  type Size,
  type StoreName,
  stores,
  type WorkloadName,
  writeWorkloads,
} from './catalog.ts';
import { drivers, ringletDriver } from './drivers.ts';
import { checkSession, measureAlone, planOf, terminal, UNIFORM_KEYS } from './plans.ts';
import type { Outcome, Row, Settings } from './runs.ts';

/** A loaded store. It counts its records, so that each workload inserts keys that are new. */
class LoadedStore {
  readonly target: Target;
  records: number;

  constructor(name: StoreName, target: Target, records: number) {
    const insert = (key: string, value: Uint8Array) => {
      this.records++;
      return target.store.insert(key, value);
    };
    this.records = records;
    this.target = {
      ...target,
      label: stores[name].label,
      isLoaded: true,
      store: { ...target.store, insert },
    };
  }
}

async function load(target: Target, plan: BenchPlan): Promise<void> {
  const session = new Session(plan, target, 0, terminal.signal, phaseJudge);
  await session.prepare();
  checkSession(session);
}

async function compare(
  sides: readonly LoadedStore[],
  workloads: readonly WorkloadName[],
  given: Partial<BenchArguments>,
  writeOperations: number,
): Promise<Row[]> {
  const rows: Row[] = [];
  for (const workload of workloads) {
    // With a fixed seed, a workload would read the keys that the previous one has left in the cache.
    const seed = randomInt(2 ** 31);
    const warmup = given.warmup! * (workload === workloads[0] ? FIRST_WARMUP_FACTOR : 1);
    const sessions: Session[] = [];
    const recordCounts = sides.map(({ records }) => records);
    for (const { target, records } of sides) {
      const plan = await planOf(workload, { ...given, warmup, records, clients: CLIENT_COUNT });
      sessions.push(...createSessions(plan, [target], seed, terminal.signal, phaseJudge));
    }
    // In short turns, a store would flush during the turns of the others. Scans take too long.
    const isWrite = writeWorkloads.includes(workload);
    const interleaved = isWrite || workload === 'e' ? [] : await compareSessions(sessions);
    for (const [index, session] of sessions.entries()) {
      const count = isWrite && session.target.isInProcess ? writeOperations : undefined;
      const report = interleaved[index]?.report() ?? (await measureAlone(session, count));
      checkSession(session, report);
      const labels = [workload.toUpperCase(), session.target.label];
      rows.push({ labels, report, records: recordCounts[index]! });
    }
  }
  return rows;
}

export async function compareStores(settings: Settings): Promise<Outcome> {
  const { records, warmup, duration, workloads = [], stores: names = [] } = settings;
  // Redis maintains its index of keys only if it is opened for a workload with scans.
  const plan = await planOf('e', { records });
  const sides: LoadedStore[] = [];
  const descriptions: string[][] = [];
  // The servers start one store at a time, so that two stores cannot pick the same free port.
  for (const name of names) {
    const target = await drivers[name].open(plan);
    await load(target, plan);
    sides.push(new LoadedStore(name, target, records));
    const { replicas, durability, method = '' } = target;
    if (!name.endsWith('-uncached'))
      descriptions.push([
        stores[name].label,
        drivers[name].version(),
        replicas,
        durability,
        method,
      ]);
  }
  const rows = await compare(sides, workloads, { warmup, duration }, settings.operations);
  await Promise.all(sides.map(({ target }) => target.close()));
  return { rows, stores: descriptions };
}

/** Creates `dataDir` atomically, so that an interrupted load is never reused. */
export async function loadLargeMap(size: Size, dataDir: string): Promise<void> {
  const partial = `${dataDir}.partial`;
  fs.rmSync(partial, { recursive: true, force: true });
  const plan = await planOf('a', { records: size.largeRecords });
  const target = await ringletDriver('map', { dataDir: partial }).open(plan);
  await load(target, plan);
  await target.close();
  fs.renameSync(partial, dataDir);
}

/** Yields the outcome of each run on the map in `dataDir` and on a new SQLite database. */
export async function* compareLarge(
  size: Size,
  dataDir: string,
  runCount: number,
): AsyncGenerator<Outcome> {
  const { largeRecords: records, warmup } = size;
  const plan = await planOf('a', { records });
  const parent = fs.mkdtempSync(path.join(os.tmpdir(), 'sqlite-'));
  const sqlite = openSqlite('full', parent);
  await load(sqlite, plan);
  const map = await ringletDriver('map', { dataDir }).open(plan);
  const sides = [new LoadedStore('map', map, records), new LoadedStore('sqlite', sqlite, records)];
  const given = { warmup, duration: size.duration * LONG_RUN_FACTOR, property: [UNIFORM_KEYS] };
  for (let run = 0; run < runCount; run++) {
    await cacheFiles(dataDir);
    await cacheFiles(path.join(parent, fs.readdirSync(parent)[0]!));
    yield { rows: await compare(sides, ['a', 'c', 'e'], given, size.largeOperations) };
  }
  await Promise.all([map.close(), sqlite.close()]);
}
