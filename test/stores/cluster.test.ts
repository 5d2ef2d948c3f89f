/** Runs the map conformance suite in the thread that opened the cluster. */
import { Cluster, connect } from '../../lib/index.ts';
import { traitsOf } from './exceptions.ts';
import { clusterOptions } from './suite/fixture.ts';
import { openSuite } from './suite/open-suite.ts';

const cluster = await Cluster.open(clusterOptions);

openSuite({
  traits: traitsOf.cluster,
  one: cluster,
  other: await connect(await cluster.client()),
  hasSeparateSpares: true,
  openSpare: () => Cluster.open({ ...clusterOptions, nodes: 1 }),
});
