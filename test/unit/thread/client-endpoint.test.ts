/** The end of the data path in the application's thread. */
import { MessageChannel } from 'node:worker_threads';
import test from 'ava';
import {
  bucketPrefix,
  clientAddress,
  nodeAddress,
  type PartitionId,
  recordKey,
} from '../../../lib/base/address.ts';
import { resolveConfig } from '../../../lib/config.ts';
import { refusalOf } from '../../../lib/protocol/refusals.ts';
import { createRing } from '../../../lib/ring/ring.ts';
import { ClientEndpoint } from '../../../workers/link/client-endpoint.ts';
import { FramePort } from '../../../workers/link/frame-port.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

function timerCount(): number {
  return process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
}

test('one timer looks for overdue requests, however often nodes refuse them', async (t) => {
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
    randomSeed: 1,
    memory: null,
  });
  t.teardown(() => endpoint.close());
  const countBefore = timerCount();
  await new Promise<void>((resolve) => {
    let refusedCount = 0;
    const node: FramePort = new FramePort(port2, config.limits, {
      deliver: (source, target, message) => {
        node.send(target, source, refusalOf(message, nodeAddress(0))!);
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
