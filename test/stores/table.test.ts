/** The promises of maps, in a table on Ringlet's own server. Under `ringlet try` the server is that of the command. */
import { markedServers } from '../../lib/serve/test-environment.ts';
import { startOwnServer } from '../helpers/table/table-servers.ts';
import { traitsOf } from './exceptions.ts';
import { openSuite } from './suite/open-suite.ts';
import { tableFixture } from './suite/table-fixture.ts';

const [url] = markedServers(process.env);
const server =
  url === undefined ? await startOwnServer() : { url, [Symbol.asyncDispose]: async () => {} };

openSuite(await tableFixture(server, traitsOf.table));
