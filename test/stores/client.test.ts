/** The promises of maps, for clients as other threads have them. */
import { Cluster, connect } from '../../lib/index.ts';
import { traitsOf } from './exceptions.ts';
import { clusterOptions } from './suite/fixture.ts';
import { openSuite } from './suite/open-suite.ts';

const cluster = await Cluster.open(clusterOptions);
const open = async () => connect(await cluster.client());

openSuite({
  traits: traitsOf.client,
  one: await open(),
  other: await open(),
  openSpare: open,
  end: () => cluster.close(),
});
