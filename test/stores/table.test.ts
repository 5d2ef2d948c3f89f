/**
 * Runs the map conformance suite on a table in Ringlet's own DynamoDB server. Under `ringlet try`,
 * it uses that command's server.
 */
import { markedServers } from '../../lib/emulators/test-environment.ts';
import { startOwnServer } from '../helpers/table/table-servers.ts';
import { traitsOf } from './exceptions.ts';
import { openSuite } from './suite/open-suite.ts';
import { tableFixture } from './suite/table-fixture.ts';

const [url] = markedServers(process.env);
const server =
  url === undefined ? await startOwnServer() : { url, [Symbol.asyncDispose]: async () => {} };

openSuite(await tableFixture(server, traitsOf.table));
