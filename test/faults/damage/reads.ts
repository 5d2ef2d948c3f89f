/** Reads all items in every way, and has the ledger judge the results. */
import { type Cluster, isRingletError, type RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { COLOR_COUNT, idOf, ids, itemsOf, keyOf, type Value, withoutPadding } from './items.ts';
import type { Ledger } from './ledger.ts';

export interface FailedRead {
  readonly read: string;
  /** The item of a get, or `null` for a listing. */
  readonly id: number | null;
  readonly error: RingletError;
  /** True if the damage does not justify the failure, so the read must eventually succeed. */
  readonly isRequired: boolean;
}

/** Resolves with the `RingletError` of a rejected call. Any other error fails the round. */
export function attempt<Result>(call: Promise<Result>): Promise<Result | RingletError> {
  return call.catch((error: unknown) => {
    if (isRingletError(error)) return error;
    throw error;
  });
}

/**
 * @param startsWithListings Whichever read comes first discovers the damage, and may repair it.
 * @throws if a read returns a wrong result
 */
export async function readAll(
  cluster: Cluster,
  ledger: Ledger,
  startsWithListings: boolean,
): Promise<FailedRead[]> {
  const items = itemsOf(cluster);
  const failures: FailedRead[] = [];

  async function track(read: string, id: number | null, call: Promise<void>): Promise<void> {
    const isRequired = id === null ? ledger.mustServeAll : ledger.mustServe(id);
    const error = await attempt(call);
    if (error) failures.push({ read, id, error, isRequired });
  }

  async function list(color: number | null): Promise<void> {
    const query = color === null ? undefined : { index: 'byColor', equals: color };
    const listed = new Map<number, Value>();
    let lastId = -1;
    try {
      for await (const [key, value] of items.entries(query)) {
        const id = idOf(`${key}`);
        if (id <= lastId || `${key}` !== keyOf(id))
          throw new Error(`WRONG READ: ${key} is listed after item ${lastId}`);
        listed.set(id, value);
        lastId = id;
      }
      lastId = ids.length;
    } finally {
      // A listing that fails must be complete as far as it got.
      ledger.checkListing(listed, color, lastId + 1);
    }
    if (color === null || color === 0) ledger.checkCount(await items.count(query), color);
  }

  const get = async (id: number): Promise<void> => ledger.checkGet(id, await items.get(keyOf(id)));
  const gets = () => ids.map((id) => track(`get ${id}`, id, get(id)));
  const listings = () =>
    [null, ...Array(COLOR_COUNT).keys()].map((color) =>
      track(color === null ? 'scan' : `index query ${color}`, null, list(color)),
    );
  for (const start of startsWithListings ? [listings, gets] : [gets, listings])
    await Promise.all(start());
  return failures;
}

/** Returns the reason why an export fails, or `null` if it succeeds. */
export async function checkExport(cluster: Cluster, ledger: Ledger): Promise<string | null> {
  const lines = await attempt(listOf(cluster.export({ maps: ['items'] })));
  if (isRingletError(lines)) return `the export fails: ${lines.message}`;
  const items = lines.map((line): { key: string; json: Value } => JSON.parse(line));
  ledger.checkListing(new Map(items.map(({ key, json }) => [idOf(key), json])), null);
  return null;
}

export function describeFailures(failures: readonly FailedRead[]): string {
  const { read, error } = failures[0]!;
  return `${failures.length} reads fail, such as ${read} with ${error.code}: ${withoutPadding(error.message)}`;
}
