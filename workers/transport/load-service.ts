/**
 * Loads the service that a remote client calls. The application in the sequencer's thread may never
 * have imported its module, and should not pay for loading it unless it can have remote clients.
 */
import { invalidOption } from '../../lib/core/base/check.ts';
import type { Service } from '../../lib/maps/contract/store/services.ts';

const loaders = new Map<string, () => Promise<Service>>();
const loaded = new Map<string, Promise<Service>>();

/** Makes a service available to remote clients. The entry point registers every service. */
export function registerService(name: string, load: () => Promise<Service>): void {
  loaders.set(name, load);
}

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
    // A failure is not cached, because the files may be missing only during a deployment.
    service.catch(() => loaded.delete(name));
  }
  return service;
}

/**
 * Loads all services now, because an upgrade may have removed their files by the time of the first
 * call. If a service cannot be loaded, that call tries again and reports the error.
 */
export async function preloadServices(): Promise<void> {
  await Promise.allSettled([...loaders.keys()].map(loadService));
}
