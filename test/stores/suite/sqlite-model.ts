/** Compares tuple keys, folded and partial indexes, and filters with the same queries in SQLite. */
import type { ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import type {
  Cluster,
  ListedItem,
  MapStore,
  Page,
  SnapshotMap,
  TransactionMap,
} from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { type Suite, upTo } from './fixture.ts';

type LineKey = readonly [string, number, string];

interface Line {
  name: string;
  points: number;
  state?: string | null;
}

/** A query for Ringlet, with its conditions and its order in SQL. */
interface Query {
  readonly options: Record<string, unknown>;
  readonly conditions: [sql: string, ...values: unknown[]][];
  readonly order: string[];
}

const GROUPS = ['a', 'a\0', 'ab', 'é'];
const NUMBERS = [-1e9, -1.5, 0, 2, 10, 256];
const TEXTS = ['', 'x', 'x\0\x01', 'xy'];
const KEY_COLUMNS = ['g', 'n', 't'];
/** Each name with its folded form. */
const NAMES = new Map([
  ['Ann', 'ann'],
  ['ANN', 'ann'],
  ['anna', 'anna'],
  ['Maße', 'masse'],
  ['MASSE', 'masse'],
  ['Mas', 'mas'],
  ['\u00c9va', '\u00e9va'],
  ['e\u0301VA', '\u00e9va'],
  ['Eva', 'eva'],
  ['E', 'e'],
  ['ΟΔΟΣ', 'οδοσ'],
  ['οδος', 'οδοσ'],
  ['', ''],
]);
const OPERATORS = { gt: '>', gte: '>=', lt: '<', lte: '<=' };

function openLines(store: MapStore, name: string) {
  const folded = { path: 'name', fold: 'case' } as const;
  return store.map<Line>(name, { keyType: ['string', 'number', 'string'] }).withIndexes({
    live: { fields: folded, where: { state: null } },
    open: { fields: ['points', folded], where: { state: 'open' } },
  });
}

class Model {
  private readonly database = new Database(':memory:');
  private readonly random: Prng;
  private readonly t: ExecutionContext;

  constructor(t: ExecutionContext, label: string) {
    t.log(`seed ${seed}`);
    t.teardown(() => void this.database.close());
    this.t = t;
    this.random = new Prng(seed).split(label);
    this.database.exec(
      'CREATE TABLE lines (g, n, t, folded, points, state, PRIMARY KEY (g, n, t))',
    );
  }

  async write(lines: Pick<TransactionMap<Line, LineKey>, 'set' | 'clear'>, count: number) {
    const { random, database } = this;
    const range = this.drawRange();
    if (range.conditions.length > 1) {
      const [where, values] = whereOf(range);
      const { changes } = database.prepare(`DELETE FROM lines WHERE ${where}`).run(values);
      this.t.is(await lines.clear(range.options as object), changes, JSON.stringify(range.options));
    }
    const insert = database.prepare('REPLACE INTO lines VALUES (?, ?, ?, ?, ?, ?)');
    for (const _ of upTo(count)) {
      const [key, name, points] = [this.drawKey(), random.pick([...NAMES.keys()]), random.int(3)];
      const state = random.pick([undefined, null, 'open', 'open', 'done']);
      await lines.set(key, { name, points, ...(state !== undefined && { state }) });
      insert.run(...key, NAMES.get(name), points, state ?? null);
    }
  }

  /** Computes the expected results now, and returns the function that compares a map with them. */
  drawCheck(): (lines: SnapshotMap<Line, LineKey>) => Promise<void> {
    const { random, t } = this;
    const query = random.chance(0.5) ? this.drawRange() : this.drawIndexQuery();
    const least = random.int(3);
    if (random.chance(0.6)) {
      query.options.filter = ({ points }: Line) => points >= least;
      query.conditions.push(['points >= ?', least]);
    }
    const [reverse, offset, limit] = [
      random.chance(0.5),
      random.pick([0, 0, 1, 4]),
      random.pick([2, 7]),
    ];
    const [where, values] = whereOf(query);
    const order = [...query.order, ...KEY_COLUMNS].map(
      (column) => `${column} ${reverse ? 'DESC' : ''}`,
    );
    const all = this.database
      .prepare(`SELECT g, n, t FROM lines WHERE ${where} ORDER BY ${order}`)
      .raw()
      .all(values);
    const keys = all.slice(offset);
    const options = { ...query.options, reverse, offset };
    const message = JSON.stringify({ ...options, limit, where, values });
    return async (lines) => {
      t.is(await lines.count(query.options as object), all.length, message);
      t.deepEqual<unknown, unknown>(
        await listOf(lines.keys({ ...options, limit })),
        keys.slice(0, limit),
        message,
      );
      t.deepEqual<unknown, unknown>((await lines.first(options))?.key, keys[0], message);
      const paged: unknown[] = [];
      let cursor: string | null = null;
      do {
        const page: Page<ListedItem<Line, LineKey>> = await lines.page({
          ...options,
          limit: 3 * limit,
          cursor,
        });
        paged.push(...page.items.map(({ key }) => key));
        cursor = page.cursor;
      } while (cursor !== null);
      t.deepEqual(paged, keys, message);
    };
  }

  private drawKey(): LineKey {
    return [this.random.pick(GROUPS), this.random.pick(NUMBERS), this.random.pick(TEXTS)];
  }

  private drawRange(): Query {
    const { random } = this;
    const query: Query = { options: {}, conditions: [], order: [] };
    const first = random.int(2);
    const group = random.pick(GROUPS);
    if (first === 1) {
      query.options.group = group;
      query.conditions.push(['g = ?', group]);
    }
    for (const [name, operator] of Object.entries({ ...OPERATORS, prefix: '=' })) {
      if (!random.chance(0.25)) continue;
      const end = first + 1 + random.int(3 - first);
      const parts = this.drawKey().slice(first, end);
      const isBare = parts.length === 1 && name !== 'prefix' && random.chance(0.5);
      const isEntire = first === 1 && end === 3 && random.chance(0.5);
      query.options[name] = isBare ? parts[0] : isEntire ? [group, ...parts] : parts;
      query.conditions.push([
        `(${KEY_COLUMNS.slice(first, end)}) ${operator} (${parts.map(() => '?')})`,
        ...parts,
      ]);
    }
    return query;
  }

  private drawIndexQuery(): Query {
    const { random } = this;
    const isOpen = random.chance(0.5);
    const lead = isOpen ? [random.int(3)] : [];
    const options: Query['options'] = isOpen ? { index: 'open', equals: lead } : { index: 'live' };
    const conditions: Query['conditions'] = [
      isOpen ? ["state = 'open' AND points = ?", ...lead] : ['state IS NULL'],
    ];
    const [name, other] = random.shuffle([...NAMES.keys()]) as [string, string];
    const kind = random.pick(['equals', 'anyOf', 'prefix', ...Object.keys(OPERATORS)]);
    const folded = NAMES.get(name);
    if (kind === 'anyOf') {
      delete options.equals;
      options.anyOf = [
        [...lead, name],
        [...lead, other],
      ];
      conditions.push(['folded IN (?, ?)', folded, NAMES.get(other)]);
      return { options, conditions, order: [] };
    }
    options[kind] = kind === 'equals' ? [...lead, name] : name;
    if (kind === 'prefix') conditions.push(['substr(folded, 1, length(?)) = ?', folded, folded]);
    else conditions.push([`folded ${OPERATORS[kind as 'gt'] ?? '='} ?`, folded]);
    return { options, conditions, order: ['folded'] };
  }
}

function whereOf({ conditions }: Query): [sql: string, values: unknown[]] {
  const sql = ['1', ...conditions.map(([one]) => one)].join(' AND ');
  return [sql, conditions.flatMap(([, ...values]) => values)];
}

export function testSqliteModel(test: Suite): void {
  test('tuple keys, folded and partial indexes, and filters agree with SQLite [slow]', async (t, {
    one,
    other,
    name,
    traits,
  }) => {
    const model = new Model(t, 'sqlite');
    // The first items are backfilled, and only one of the later writers declares the indexes.
    const undeclared = other.map<Line>(name, { keyType: ['string', 'number', 'string'] });
    await model.write(undeclared, 50);
    const maps = [openLines(one, name), undeclared];
    for (const index of ['live', 'open'] as const) await maps[0]!.count({ index });
    for (const round of upTo(traits.hasNodes ? 10 : 4)) {
      for (const at of upTo(8)) await model.drawCheck()(maps[at % 2]!);
      await model.write(maps[round % 2]!, 12);
    }
    if (!traits.hasNodes) return;
    for (const [at, store] of ([one, other] as Cluster[]).entries()) {
      const checks = upTo(15).map(() => model.drawCheck());
      await store.snapshot(async (view) => {
        await model.write(maps[0]!, 12);
        for (const check of checks) await check(view.map(maps[at]!));
      });
      await store.transaction(async (tx) => {
        await model.write(tx.map(maps[at]!), 12);
        for (const _ of upTo(15)) await model.drawCheck()(tx.map(maps[at]!));
      });
    }
  });
}
