/** Runs the map conformance suite on the kind of client that other threads use. */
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
