/** Connects a remote client to an item server in the same thread, with a real or a fake sequencer. */

import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';
import type { ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import type { OwnItems } from '../../../lib/maps/contract/store/item-access.ts';
import { ItemServer } from '../../../workers/transport/item-server.ts';
import { createLocalLink } from '../../../workers/transport/message-link.ts';
import { RemoteItems } from '../../../workers/transport/remote-items.ts';
import { RequestLatencies } from '../../../workers/transport/request-latencies.ts';
import { settingsOf } from '../cluster/request-settings.ts';
import { WAIT_MS_MAX } from '../runner/ask-until.ts';

export const PARTITION_COUNT = 4;

/** Request settings with a timeout that a test does not reach. */
export const settings = { ...settingsOf({ n: 3, r: 2, w: 2 }), timeoutMs: 10 * WAIT_MS_MAX };

export function locationOf(key: string): ItemLocation {
  return { partition: 1 as PartitionId, recordKey: recordKey(mapPrefix('m'), key) };
}

export function connectToItems(
  sequencer: Partial<OwnItems>,
  limits: Partial<Limits> = {},
  thread: Partial<ConstructorParameters<typeof RemoteItems>[0]> = {},
) {
  const [near, far] = createLocalLink();
  /** The batches that the client has sent. */
  const batches: Uint8Array[] = [];
  const postMessage = (batch: Uint8Array) => {
    batches.push(batch);
    near.postMessage(batch);
  };
  const items = new RemoteItems({
    latencies: new RequestLatencies(),
    port: { postMessage },
    client: {} as never,
    partitionCount: PARTITION_COUNT,
    limits: { ...defaultLimits, ...limits },
    writeStamps: null,
    ...thread,
  });
  near.on('message', (batch: Uint8Array) => items.receive(batch));
  near.once('close', () => items.close());
  const server = new ItemServer(far, sequencer as OwnItems, PARTITION_COUNT);
  return { items, batches, server, port: near };
}
