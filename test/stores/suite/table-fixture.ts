/** Stores on one table, each with a client of its own. */
import { storeOn, type TableServer } from '../../helpers/table/table-servers.ts';
import type { Traits } from '../exceptions.ts';
import type { Fixture } from './fixture.ts';

export async function tableFixture(server: TableServer, traits: Traits): Promise<Fixture> {
  // The delay is long enough for a store to write by what it knew before a new index. The others spare requests.
  const open = () => storeOn(server, 'maps', { indexDelayMs: 200, partitions: 2, pollMs: 20 });
  const [one, other] = await Promise.all([open(), open()]);
  return { traits, one, other, openSpare: open, end: () => server[Symbol.asyncDispose]() };
}
