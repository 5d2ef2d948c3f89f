/** A shop that opens its own cluster. It repeats its idempotent writes until they succeed, so only a crash separates them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../../../../lib/index.ts';

const cluster = await Cluster.open({ dataDir: './data', shared: true });
const orders = cluster.map<true>('orders');
const parcels = cluster.map<true>('parcels');

async function repeat(write: () => Promise<unknown>): Promise<void> {
  while (
    await write().then(
      () => false,
      () => true,
    )
  )
    await sleep(100);
}

export async function order(): Promise<void> {
  const id = crypto.randomUUID();
  if (process.env.FIXED) {
    return repeat(() =>
      cluster.transaction(async (tx) => {
        await tx.map(orders).set(id, true);
        await tx.map(parcels).set(id, true);
      }),
    );
  }
  await repeat(() => orders.set(id, true));
  await repeat(() => parcels.set(id, true));
}
