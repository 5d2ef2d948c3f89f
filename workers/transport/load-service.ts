/**
 * Loads the service that a remote client calls. The application in the sequencer's thread may never
 * have imported its module, and should not pay for loading it unless a client uses it.
 */
import type { Service } from '../../lib/api/map/services.ts';
import { invalidOption } from '../../lib/core/base/check.ts';

const loaders = new Map<string, () => Promise<Service>>([
  ['jobs', async () => (await import('../../lib/jobs/dispatch/service.ts')).dispatchService],
]);

const loaded = new Map<string, Promise<Service>>();

/**
 * Returns the same promise for every call with a name, so callers resume in the order of their
 * calls.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if there is no such service
 */
export function loadService(name: string): Promise<Service> {
  let service = loaded.get(name);
  if (service === undefined) {
    const load = loaders.get(name);
    if (load === undefined) throw invalidOption('service', name, 'the name of a service');
    service = load();
    loaded.set(name, service);
  }
  return service;
}
