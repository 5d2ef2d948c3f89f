/** Creates a mock cluster that only appends each injected fault to `log`. */
import type { FaultTarget } from '../../../lib/faults/apply-fault.ts';

export function faultTarget(log: string[], nodeIds = ['a', 'b', 'c', 'd', 'e']) {
  const note = (text: string) => async () => {
    log.push(text);
  };
  const ignore = async () => {};
  return {
    nodeIds,
    ring: () => ({ members: [] }),
    network: {
      partition: (groups: readonly (readonly string[])[]) =>
        note(`cut ${groups.map((group) => group.join('')).join('|')}`)(),
      block: (from, to) => note(`block ${from}>${to}`)(),
      unblock: (from, to) => note(`unblock ${from}>${to}`)(),
      link: (from, to) => ({
        set: (settings) => note(`${from}>${to} ${JSON.stringify(settings)}`)(),
      }),
      heal: note('heal'),
      faults: async () => [],
    },
    node: (id: string) => ({
      isUp: true,
      kill: note(`kill ${id}`),
      restart: note(`restart ${id}`),
      wipe: note(`wipe ${id}`),
      corrupt: ignore,
      pause: ignore,
      resume: ignore,
      slowDisk: ignore,
      skewClock: ignore,
    }),
  } satisfies FaultTarget;
}
