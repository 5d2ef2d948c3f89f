/** Issues ticket numbers under a lock that is a variable of this module, and so of one process. */
import type { Cluster } from '../../../../lib/index.ts';

let lock: Promise<unknown> = Promise.resolve();

export function nextTicket(cluster: Cluster): Promise<number> {
  const counters = cluster.map<number>('counters');
  if (process.env.FIXED) return counters.update('tickets', (last = 0) => last + 1);
  const ticket = lock.then(async () => {
    const next = ((await counters.get('tickets')) ?? 0) + 1;
    await counters.set('tickets', next);
    return next;
  });
  lock = ticket.catch(() => {});
  return ticket;
}
