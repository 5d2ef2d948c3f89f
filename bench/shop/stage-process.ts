/** Runs the rows of one stage on one side, and sends their results to the parent process. */
import fs from 'node:fs';
import path from 'node:path';
import { peakMiB } from '../footprint/usage.ts';
import { readStageSetup } from '../stages/child.ts';
import { generateLoad } from '../stages/load.ts';
import { measureOnce, measureRounds } from '../stages/measure.ts';
import type { RowResult, StageResult, StageSetup } from '../stages/stage.ts';
import type { RowName } from './catalog.ts';
import { checksumContents, checksumPage } from './checksums.ts';
import { importRingletShop } from './ringlet-shop.ts';
import type { Order, Shop } from './shop.ts';
import { importSqliteShop } from './sqlite-shop.ts';
import { readWorkload, streamOrders } from './workload.ts';

/** A series of reads with different arguments. */
interface Reads {
  readonly count: number;
  perform(shop: Shop, index: number): Promise<unknown>;
}

/** A round of repeated reads runs them this many times, because a single pass is too short to time. */
const PASS_COUNT = 3;
const IN_FLIGHT = 8;
const WRITES_BETWEEN_COUNTS = 100;

const setup = readStageSetup<StageSetup<RowName>>();
const { checkout, workloadDir, sideDir } = setup;
const { orderCount, skus, targets, customers, carts, country, months } = readWorkload(workloadDir);
const dataDir = path.join(sideDir, 'data');
const backupDir = path.join(sideDir, 'backup');
const latestMs = Math.max(...targets.map(({ at }) => at.getTime()));

const open = await (checkout === null
  ? importSqliteShop(setup.sqliteUrl)
  : importRingletShop(checkout, setup.options));

async function withShop<Result>(
  directory: string,
  use: (shop: Shop) => Promise<Result>,
): Promise<Result> {
  const shop = await open(directory);
  const result = await use(shop);
  await shop.close();
  return result;
}

function scaled(count: number): number {
  return Math.ceil(count * setup.scale);
}

function cycle<Item>(items: readonly Item[], index: number): Item {
  return items[index % items.length]!;
}

function newOrder(id: string, index: number): Order {
  return { ...cycle(carts, index), id, at: new Date(latestMs + 60_000 * index) };
}

/** Of every four writes, one deletes an order, one moves an order abroad, and two add orders. */
function write(shop: Shop, index: number): Promise<unknown> {
  const { id } = cycle(targets, index);
  if (index % 4 === 0) return shop.delete(id);
  if (index % 4 === 1) return shop.set({ ...newOrder(id, index), country: `Not ${country}` });
  return shop.set({ ...newOrder(`added-${index}`, index), country });
}

function revenueIn(shop: Shop, month: string): Promise<number> {
  const end = new Date(month);
  end.setUTCMonth(end.getUTCMonth() + 1);
  return shop.revenue(new Date(month), end);
}

const reads = {
  get: {
    count: scaled(2000),
    perform: (shop, index) =>
      shop.get(cycle(targets, index).id).then((order) => order && checksumPage([order])),
  },
  customerPage: {
    count: scaled(400),
    perform: (shop, index) => shop.newestOf(cycle(customers, index)).then(checksumPage),
  },
  newestPage: {
    count: scaled(300),
    perform: (shop, index) => shop.newestBefore(cycle(targets, index).at).then(checksumPage),
  },
} satisfies Record<string, Reads>;

function measureCold(shop: Shop, { count, perform }: Reads): Promise<RowResult> {
  return measureOnce((index) => perform(shop, index), { first: 0, count, inFlight: 1 });
}

function measureRepeated(shop: Shop, { count, perform }: Reads): Promise<RowResult> {
  return measureRounds((index) => perform(shop, index % count), { count: PASS_COUNT * count });
}

/** Each of these rows is a stage of its own, which opens and closes its store. */
const standaloneRows = {
  load: () =>
    measureOnce(() => withShop(dataDir, (shop) => shop.load(streamOrders(workloadDir), skus))),
  restore: () => measureOnce(() => withShop(backupDir, (shop) => shop.count())),
  async contents() {
    const data = await withShop(dataDir, checksumContents);
    const backup = fs.existsSync(backupDir) ? await withShop(backupDir, checksumContents) : null;
    return { cpuMs: [], periods: [], answer: { data, backup } };
  },
  'all-invoices': () =>
    withShop(dataDir, async (shop) => {
      await shop.load([], skus);
      const orders = streamOrders(workloadDir);
      const load = { first: 0, count: orderCount, inFlight: IN_FLIGHT };
      const cost = await measureOnce(async () => shop.checkOut((await orders.next()).value!), load);
      return { ...cost, answer: await checksumContents(shop) };
    }),
} satisfies Partial<Record<RowName, () => Promise<RowResult>>>;

type StandaloneRow = keyof typeof standaloneRows;
type OpenStoreRow = Exclude<RowName, StandaloneRow>;

const openStoreRows: Record<OpenStoreRow, (shop: Shop) => Promise<RowResult>> = {
  'cold-get': (shop) => measureCold(shop, reads.get),
  'cold-customer-page': (shop) => measureCold(shop, reads.customerPage),
  'cold-newest-page': (shop) => measureCold(shop, reads.newestPage),
  'cold-revenue': (shop) => measureOnce(() => revenueIn(shop, months[0]!)),
  get: (shop) => measureRepeated(shop, reads.get),
  'customer-page': (shop) => measureRepeated(shop, reads.customerPage),
  'newest-page': (shop) => measureRepeated(shop, reads.newestPage),
  revenue: (shop) => measureRounds(() => revenueIn(shop, months[0]!)),
  checkout: (shop) =>
    measureRounds((index) => shop.checkOut(newOrder(`new-${index}`, index)), {
      count: scaled(250),
      inFlight: IN_FLIGHT,
    }),
  'first-count': (shop) => measureOnce(() => shop.countIn(country)),
  count: (shop) => measureRounds(() => shop.countIn(country)),
  'count-writes'(shop) {
    const count = scaled(WRITES_BETWEEN_COUNTS);
    const prepare = (round: number) =>
      generateLoad({ first: round * count, count, inFlight: 1 }, (index) => write(shop, index));
    return measureRounds(() => shop.countIn(country), { prepare });
  },
  migration: (shop) => measureOnce(() => shop.addMonths()),
  'new-index': (shop) => measureOnce(() => shop.indexMonths(months[0]!)),
  backup: (shop) => measureOnce(() => shop.backUp(backupDir)),
};

const rows: StageResult['rows'] = {};
const first = setup.rows[0]!;
if (first in standaloneRows) {
  rows[first] = await standaloneRows[first as StandaloneRow]();
} else {
  await withShop(dataDir, async (shop) => {
    for (const name of setup.rows) rows[name] = await openStoreRows[name as OpenStoreRow](shop);
  });
}
process.send!({ rows, peakMiB: peakMiB() } satisfies StageResult, () => process.exit());
