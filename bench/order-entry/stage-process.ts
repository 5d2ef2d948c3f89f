/**
 * Runs one stage on one side, checks the consistency conditions, and sends the results to the parent
 * process. With one terminal, the responses and the final rows are determined, so they form the answer.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type * as CallCounts from '../cost/call-counts.ts';
import { peakMiB } from '../footprint/usage.ts';
import { copyDurably } from '../harness/copy-durably.ts';
import { readStageSetup } from '../stages/child.ts';
import { measureOnce } from '../stages/measure.ts';
import type { RowResult, StageResult, StageSetup } from '../stages/stage.ts';
import { SETTINGS_FILE, type Settings } from './catalog.ts';
import { checkConsistency, type Outcomes } from './consistency.ts';
import { populate } from './population.ts';
import { importRingletStore } from './ringlet-store.ts';
import { importSqliteStore } from './sqlite-store.ts';
import { type Store, UnknownItemError } from './store.ts';
import { drawRequests, type Kind, type Request } from './traffic.ts';

const TRANSACTIONS_PER_ROW = 1000;

const setup = readStageSetup<StageSetup>();
const { checkout, workloadDir, sideDir } = setup;
const { size, callCountsUrl } = JSON.parse(
  fs.readFileSync(path.join(workloadDir, SETTINGS_FILE), 'utf8'),
) as Settings;
const loadedDir = path.join(sideDir, 'loaded');
const traffic = drawRequests(size);
const acknowledged: Kind[] = [];
const failed: Kind[] = [];
let attemptCount = 0;

const calls: typeof CallCounts | null =
  checkout === null || callCountsUrl === null ? null : await import(callCountsUrl);
const open = await (checkout === null
  ? importSqliteStore(setup.sqliteUrl)
  : importRingletStore(checkout, setup.options));

async function load(): Promise<StageResult> {
  const contents = populate(size);
  const result = await measureOnce(async () => {
    const store = await open(loadedDir, () => {});
    await store.load(contents);
    await store.close();
  });
  return { rows: { load: result }, peakMiB: peakMiB() };
}

/** Returns the response, or `null` after a rollback or an error of the store, such as a timeout. */
async function perform(store: Store, { kind, send }: Request): Promise<unknown> {
  try {
    const response = await send(store);
    acknowledged.push(kind);
    return response;
  } catch (error) {
    if (error instanceof UnknownItemError) return null;
    if (checkout === null || !(error instanceof Error && 'code' in error)) throw error;
    if (!failed.includes(kind)) console.error(`The transaction ${kind} failed: ${error.message}`);
    failed.push(kind);
    return null;
  }
}

async function measureMix(store: Store, count: number, terminals: number): Promise<RowResult> {
  const requests = Array.from({ length: count }, () => traffic.next().value);
  const responses: unknown[] = [];
  const latenciesMs = new Float64Array(count);
  const countFsyncs = (): number => calls?.readCallCounts().fsyncs ?? 0;
  const before = { attempts: attemptCount, failures: failed.length, fsyncs: countFsyncs() };
  async function enter(index: number): Promise<void> {
    const startMs = performance.now();
    // Requests arrive through the event loop, so SQLite's latency includes the wait for other terminals.
    await setImmediate();
    responses.push(await perform(store, requests[index]!));
    latenciesMs[index] = performance.now() - startMs;
  }
  const result = await measureOnce(enter, { first: 0, count, inFlight: terminals });
  const [startMicros, endMicros] = result.periods[0]!;
  const failures = failed.length - before.failures;
  const figures = {
    perSecond: ((count - failures) * 1e6) / (endMicros - startMicros),
    p99Ms: latenciesMs.sort()[Math.ceil(count * 0.99) - 1]!,
    attempts: (attemptCount - before.attempts) / count,
    failures,
    ...(calls === null ? {} : { fsyncs: (countFsyncs() - before.fsyncs) / count }),
  };
  return { ...result, figures, answer: terminals === 1 ? checksumOf(responses) : null };
}

/** The checksum does not depend on the order of the values. */
function checksumOf(values: readonly unknown[]): number {
  return values.reduce((sum: number, value) => (sum + crc32(JSON.stringify(value))) >>> 0, 0);
}

function outcomesOf(kind: Kind): Outcomes {
  const count = (kinds: readonly Kind[]): number => kinds.filter((other) => other === kind).length;
  return { acknowledged: count(acknowledged), failed: count(failed) };
}

/** Runs the rows on a copy of the loaded store, so that every stage starts from the same state. */
async function serve(terminals: number): Promise<StageResult> {
  const dataDir = path.join(sideDir, 'data');
  fs.rmSync(dataDir, { recursive: true, force: true });
  copyDurably(loadedDir, dataDir);
  const store = await open(dataDir, () => attemptCount++);
  const rows: StageResult['rows'] = {};
  for (const row of setup.rows) {
    rows[row] = await measureMix(store, Math.ceil(TRANSACTIONS_PER_ROW * setup.scale), terminals);
  }
  await store.close();
  const peakBeforeCheck = peakMiB();

  // Reopening makes the check read the stored rows instead of cached ones.
  const reopened = await open(dataDir, () => {});
  const contents = await reopened.readAll();
  await reopened.close();
  checkConsistency(contents, size, { orders: outcomesOf('newOrder'), payments: outcomesOf('pay') });
  if (terminals === 1) {
    const last = setup.rows.at(-1)!;
    const answer = {
      responses: rows[last]!.answer,
      tables: Object.values(contents).map(checksumOf),
    };
    rows[last] = { ...rows[last]!, answer };
  }
  return { rows, peakMiB: peakBeforeCheck };
}

const [phase, terminals] = setup.rows[0]!.split('-');
process.send!(await (phase === 'load' ? load() : serve(Number(terminals))), () => process.exit());
