/** A small cluster with a DynamoDB server, for tests of the server at the wire level. */
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { Cluster } from '../../../lib/index.ts';

export const cluster = await Cluster.open({
  nodes: 1,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
});
export const server = await DynamoServer.open(cluster, { port: 0 });

test.after.always(async () => {
  await server.close();
  await cluster.close();
});
