/** Replaces some methods of a client, for a sequencer whose requests a test intercepts. */
import type { Client } from '../../../lib/client/client.ts';

/** The sequencer's overlay is set on the client itself, because the reads that are not replaced look for it there. */
export function wrapClient<Wrapped extends Pick<Client, 'overlay'>>(
  client: Wrapped,
  methods: Partial<Wrapped>,
): Wrapped {
  const overlay = {
    get: () => client.overlay,
    set: (given: Client['overlay']) => Object.assign(client, { overlay: given }),
  };
  return Object.assign(Object.create(client, { overlay }), methods);
}
