/** Opens several stores on one table, each with its own DynamoDB client. */
import { storeOn, type TableServer } from '../../helpers/table/table-servers.ts';
import type { Traits } from '../exceptions.ts';
import type { Fixture } from './fixture.ts';

export async function tableFixture(server: TableServer, traits: Traits): Promise<Fixture> {
  // The index delay is long enough for a store to write with outdated index definitions. The other
  // options save requests.
  const open = () => storeOn(server, 'maps', { indexDelayMs: 200, partitions: 2, pollMs: 20 });
  const [one, other] = await Promise.all([open(), open()]);
  return { traits, one, other, openSpare: open, end: () => server[Symbol.asyncDispose]() };
}
