/**
 * Runs the map conformance suite on a table whose transactions are partly visible while they
 * commit, as on AWS.
 */
import { startOwnServer } from '../helpers/table/table-servers.ts';
import { traitsOf } from './exceptions.ts';
import { openSuite } from './suite/open-suite.ts';
import { tableFixture } from './suite/table-fixture.ts';

const server = await startOwnServer({ faults: { partialTransactions: 1 } });

openSuite(await tableFixture(server, traitsOf.table));
