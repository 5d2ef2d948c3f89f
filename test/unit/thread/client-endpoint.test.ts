/** Tests the client endpoint in the application's thread. */
import { once } from 'node:events';
import { MessageChannel } from 'node:worker_threads';
import test from 'ava';
import {
  bucketPrefix,
  clientAddress,
  nodeAddress,
  type PartitionId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { rejectionOf } from '../../../lib/core/protocol/rejections.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import { ClientEndpoint } from '../../../workers/transport/client-endpoint.ts';
import { FramePort } from '../../../workers/transport/frame-port.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

function timerCount(): number {
  return process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
}

test('a client uses one timer for request timeouts, however often nodes reject its requests', async (t) => {
  const config = resolveConfig({ nodes: 1 }, { coreCount: 1, randomSeed: 1 });
  const hashSeed = { high: 1, low: 2 };
  const members = equalMembers(1);
  const { port1, port2 } = new MessageChannel();
  const endpoint = ClientEndpoint.attach({
    links: [{ threadIndex: 0, port: port1 }],
    address: clientAddress(0),
    config,
    ring: createRing({ partitionCount: 8, replicationFactor: 1, members, hashSeed }),
    threadOf: [0],
    down: [],
    lowFactors: [],
    faults: [],
    randomSeed: 1,
    cursorKey: null,
    memory: null,
  });
  t.teardown(() => endpoint.close());
  const countBefore = timerCount();
  await new Promise<void>((resolve) => {
    let refusedCount = 0;
    const node: FramePort = new FramePort(port2, config.limits, {
      deliver: (source, target, message) => {
        node.send(target, source, rejectionOf(message, nodeAddress(0))!);
        node.flush();
        if (++refusedCount === 10) resolve();
      },
      malformed: () => t.fail(),
    });
    const key = recordKey(bucketPrefix('b'), 'k');
    // Other tests may keep this process busy for longer than a request usually has.
    const settings = { ...settingsOf({ n: 1, r: 1, w: 1 }), timeoutMs: 3_600_000 };
    endpoint.client.get(0 as PartitionId, key, 'quorum', settings).catch(() => {});
  });
  t.true(timerCount() <= countBefore + 1);
});

test('failover: a client that reconnects keeps the quorum exclusions that the new host has already sent', async (t) => {
  const config = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });
  const [members, hashSeed] = [equalMembers(3), { high: 1, low: 2 }];
  const ring = createRing({ partitionCount: 8, replicationFactor: 3, members, hashSeed });
  const down = [nodeAddress(1), nodeAddress(2)];
  const state = {
    config,
    ring,
    down,
    lowFactors: [],
    faults: [],
    threadOf: [0, 0, 0],
    randomSeed: 1,
    cursorKey: null,
    memory: null,
  };
  const endpoint = ClientEndpoint.attach({ ...state, address: clientAddress(0), links: [] });
  t.teardown(() => endpoint.close());
  endpoint.leave();
  const { port1, port2 } = new MessageChannel();
  const start = { ...state, address: clientAddress(1), links: [{ threadIndex: 0, port: port1 }] };
  ClientEndpoint.attach(start, endpoint);
  for (const member of down) endpoint.onNotice({ type: 'member', member, status: 'excluded' });
  endpoint.arrive(start);
  // The read is sent only if its quorum leaves the excluded nodes out.
  const settings = settingsOf({ n: 3, r: 2, w: 2, strict: true });
  const key = recordKey(bucketPrefix('b'), 'k');
  const read = endpoint.client.get(0 as PartitionId, key, 'quorum', settings);
  await t.notThrowsAsync(Promise.race([read, once(port2, 'message')]));
});

test('failover: a client learns the status of the nodes that are not in the ring of the new host', (t) => {
  const config = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });
  const hashSeed = { high: 1, low: 2 };
  const ringOf = (count: number) =>
    createRing({ partitionCount: 8, replicationFactor: 3, members: equalMembers(count), hashSeed });
  const state = {
    ...{
      config,
      ring: ringOf(3),
      address: clientAddress(0),
      links: [],
      faults: [],
      lowFactors: [],
    },
    ...{ threadOf: [0, 0, 0, 0, 0, 0], randomSeed: 1, cursorKey: null, memory: null },
  };
  const endpoint = ClientEndpoint.attach({ ...state, down: [nodeAddress(4)] });
  t.teardown(() => endpoint.close());
  // Nodes 3, 4 and 5 are joining, and the client already reads from a ring with node 3.
  endpoint.onNotice({ type: 'ring', ring: { ...ringOf(4), epoch: 2 } });
  endpoint.leave();
  const start = { ...state, down: [nodeAddress(5)] };
  ClientEndpoint.attach(start, endpoint).arrive(start);
  t.deepEqual(endpoint.client.downNodes, [nodeAddress(5)]);
});
