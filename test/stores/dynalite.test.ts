/** Runs the map conformance suite on a table in dynalite, a third-party DynamoDB server. */
import { startDynalite } from '../helpers/table/table-servers.ts';
import { traitsOf } from './exceptions.ts';
import { openSuite } from './suite/open-suite.ts';
import { tableFixture } from './suite/table-fixture.ts';

openSuite(await tableFixture(await startDynalite(), traitsOf.dynalite));
