/** Stores on one table, each with a client of its own. */
import { storeOn, type TableServer } from '../../helpers/table/table-servers.ts';
import type { Traits } from '../exceptions.ts';
import type { Fixture } from './fixture.ts';

export async function tableFixture(server: TableServer, traits: Traits): Promise<Fixture> {
  // Long enough for a store to write by what it knew before a new index.
  const open = () => storeOn(server, 'maps', { indexDelayMs: 200 });
  const [one, other] = await Promise.all([open(), open()]);
  return { traits, one, other, openSpare: open, end: () => server[Symbol.asyncDispose]() };
}
