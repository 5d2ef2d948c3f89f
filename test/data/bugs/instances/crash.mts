/** A crash between two writes leaves an order without a parcel. A transaction corrects that. */
import { defineWorkload } from 'ringlet/bench';

export default defineWorkload({
  instances: 2,
  start: ({ load }) => load<typeof import('./shop.mts')>('./shop.mts'),
  operations: { order: { run: ({ instance }) => instance.order() } },
  async verify({ cluster }) {
    const [orders, parcels] = [
      await cluster.map('orders').count(),
      await cluster.map('parcels').count(),
    ];
    return orders === parcels || `There are ${orders} orders, but ${parcels} parcels.`;
  },
});
