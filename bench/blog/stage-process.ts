/**
 * Runs the rows of one stage on one side, and sends their results to the parent process. One client sends
 * the requests, so every response is determined, and its checksum is part of the row's answer.
 */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { peakMiB } from '../footprint/usage.ts';
import { copyDurably } from '../harness/copy-durably.ts';
import { readStageSetup } from '../stages/child.ts';
import { measureOnce } from '../stages/measure.ts';
import type { RowResult, StageResult, StageSetup } from '../stages/stage.ts';
import type { RequestName } from './catalog.ts';
import { importRingletBlog } from './ringlet-blog.ts';
import { SIZE_FILE, Site } from './site.ts';
import { importSqliteBlog } from './sqlite-blog.ts';
import type { BlogStore } from './store.ts';
import { createTraffic } from './traffic.ts';

/** The number of rounds of a row, and the number of requests in each round. */
type Size = readonly [roundCount: number, requestCount: number];

/** A cold row has no warm-up, because it measures what the first visitors after a restart cost. */
const sizes = {
  cold: { mix: [1, 1000], request: [1, 50] },
  steady: { mix: [3, 2000], request: [3, 200] },
  warmUp: [15, 2000],
} as const;

/** These requests always read the same articles or tags, so only the first one is cold. */
const UNIFORM_REQUESTS: readonly string[] = ['tags', 'home-page'];

const setup = readStageSetup<StageSetup>();
const { checkout, workloadDir, sideDir } = setup;
const site = new Site(Number(fs.readFileSync(path.join(workloadDir, SIZE_FILE), 'utf8')));
const draw = createTraffic(site);
const loadedDir = path.join(sideDir, 'loaded');
const dataDir = path.join(sideDir, 'data');

const open = await (checkout === null
  ? importSqliteBlog(setup.sqliteUrl)
  : importRingletBlog(checkout, setup.options));

/** Measures an operation together with opening and closing its store. Its result is the answer. */
async function measureAlone(
  directory: string,
  use: (store: BlogStore) => Promise<unknown>,
): Promise<RowResult> {
  let answer: unknown;
  const result = await measureOnce(async () => {
    const store = await open(directory);
    answer = await use(store);
    await store.close();
  });
  return { ...result, answer };
}

async function measureRequests(
  { blog }: BlogStore,
  name: RequestName | 'mix',
  [roundCount, requestCount]: Size,
): Promise<RowResult> {
  const count = Math.ceil(requestCount * setup.scale);
  const rounds: RowResult[] = [];
  for (let round = 0; round < roundCount; round++) {
    const requests = Array.from({ length: count }, () => draw(name));
    const responses: unknown[] = [];
    const send = async (index: number) => void responses.push(await requests[index]!(blog));
    const result = await measureOnce(send, { first: 0, count, inFlight: 1 });
    rounds.push({ ...result, answer: checksumOf(responses) });
  }
  return {
    cpuMs: rounds.flatMap(({ cpuMs }) => cpuMs),
    periods: rounds.flatMap(({ periods }) => periods),
    answer: rounds.map(({ answer }) => answer),
  };
}

/** The checksum depends on the order of an array's elements, but not on that of an object's properties. */
function checksumOf(value: unknown): number {
  if (typeof value !== 'object' || value === null || value instanceof Date) {
    return crc32(JSON.stringify(value) ?? '');
  }
  let sum = 0;
  for (const [name, field] of Object.entries(value)) sum += crc32(name, checksumOf(field));
  return sum >>> 0;
}

function sizeOf(name: RequestName | 'mix', isCold: boolean): Size {
  if (isCold && UNIFORM_REQUESTS.includes(name)) return [1, 1];
  const { mix, request } = isCold ? sizes.cold : sizes.steady;
  return name === 'mix' ? mix : request;
}

/** Runs the cold or the steady stage on a copy of the loaded store, so that both start from one state. */
async function serve([first, ...rest]: readonly string[]): Promise<StageResult['rows']> {
  fs.rmSync(dataDir, { recursive: true, force: true });
  copyDurably(loadedDir, dataDir);
  const rows: StageResult['rows'] = {};
  let store!: BlogStore;
  const isCold = first === 'open';
  if (isCold) {
    rows[first] = await measureOnce(async () => {
      store = await open(dataDir);
      return (await store.blog.latest(undefined, { offset: 0, limit: 20 })).articlesCount;
    });
  } else {
    store = await open(dataDir);
    rows[first!] = await measureRequests(store, 'mix', sizes.warmUp);
  }
  for (const row of rest) {
    const name = row.slice(row.indexOf('-') + 1) as RequestName | 'mix';
    if (isCold) {
      // The previous row has filled the caches.
      await store.close();
      store = await open(dataDir);
    }
    rows[row] = await measureRequests(store, name, sizeOf(name, isCold));
  }
  await store.close();
  return rows;
}

async function runRows(): Promise<StageResult['rows']> {
  if (setup.rows[0] === 'load') {
    const contents = site.contents();
    return { load: await measureAlone(loadedDir, (store) => store.load(contents)) };
  }
  if (setup.rows[0] === 'totals') {
    const directory = fs.existsSync(dataDir) ? dataDir : loadedDir;
    return { totals: await measureAlone(directory, (store) => store.totals()) };
  }
  return serve(setup.rows);
}

const rows = await runRows();
process.send!({ rows, peakMiB: peakMiB() } satisfies StageResult, () => process.exit());
