/**
 * A host interface that survives failover. It forwards each call to the current host of a shared
 * cluster, whichever process that is, and retries read-only calls on the next host.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { NodeConfig } from '../../lib/core/config/node-options.ts';
import { asDiscarded, isRingletError } from '../../lib/core/errors.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import type { HostCloseOptions } from '../../lib/core/runtime/host.ts';
import type { HostHandle } from '../host/open-host.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { stoppedError } from './shared-items.ts';

/**
 * The current host, in this or another process. It has no `close`, because other cluster objects
 * may share it.
 */
export type CurrentHost = Omit<HostHandle, 'close' | 'isClosed'> & Pick<ThreadHost, 'runCommit'>;

/** Provides the current host, and waits for the next one during a failover. */
interface HostSource {
  readonly isClosed: boolean;
  /** The current host, or the previous one during a failover. */
  readonly host: CurrentHost;
  nextHost(operation: string): Promise<CurrentHost>;
  onRingNews(listener: () => void): () => void;
  close(options?: HostCloseOptions): Promise<void>;
}

type AsyncMethod = {
  [Name in keyof CurrentHost & keyof HostHandle]-?: HostHandle[Name] extends (
    ...given: never[]
  ) => Promise<unknown>
    ? Name
    : never;
}[keyof CurrentHost & keyof HostHandle];

/**
 * The methods that change nothing, and are therefore retried on the next host if the current one
 * exits before responding.
 */
const readOnlyMethods: ReadonlySet<AsyncMethod> = new Set([
  'networkCounters',
  'networkFaults',
  'stats',
  'diskReport',
  'diskDelayMs',
  'checkFiles',
  'sweepVoided',
  'listRecords',
  'readRecord',
  'readHint',
  'readRequests',
  'ringReports',
  'lostStores',
] as const);

export class SharedHost implements HostHandle {
  private readonly source: HostSource;

  constructor(source: HostSource) {
    this.source = source;
  }

  get nodes() {
    return this.source.host.nodes;
  }

  get founders() {
    return this.source.host.founders;
  }

  get membership() {
    return this.source.host.membership;
  }

  get isRingAtRest() {
    return this.source.host.isRingAtRest;
  }

  get areTransfersPaused() {
    return this.source.host.areTransfersPaused;
  }

  get isClosed() {
    return this.source.isClosed;
  }

  isUp(address: ActorAddress): boolean {
    return !this.source.isClosed && this.source.host.isUp(address);
  }

  createChangeId(): number {
    return this.source.host.createChangeId();
  }

  freeAddresses(count: number): ActorAddress[] {
    return this.source.host.freeAddresses(count);
  }

  disksWith(joining: readonly NodeConfig[]): ReadonlyMap<string, string> | null {
    return this.source.host.disksWith?.(joining) ?? null;
  }

  learnRing(state: MembershipState): void | Promise<void> {
    return this.source.host.learnRing(state);
  }

  onRingNews(listener: () => void): () => void {
    return this.source.onRingNews(listener);
  }

  readonly killNode = this.withFailover('killNode');
  readonly restartNode = this.withFailover('restartNode');
  readonly wipeNode = this.withFailover('wipeNode');
  readonly corruptNode = this.withFailover('corruptNode');
  readonly pauseNode = this.withFailover('pauseNode');
  readonly resumeNode = this.withFailover('resumeNode');
  readonly skewClock = this.withFailover('skewClock');
  readonly reportRequestFaults = this.withFailover('reportRequestFaults');
  readonly slowDisk = this.withFailover('slowDisk');
  readonly diskDelayMs = this.withFailover('diskDelayMs');
  readonly applyNetwork = this.withFailover('applyNetwork');
  readonly networkCounters = this.withFailover('networkCounters');
  readonly networkFaults = this.withFailover('networkFaults');
  readonly observeNetwork = this.withFailover('observeNetwork');
  readonly recordRequests = this.withFailover('recordRequests');
  readonly readRequests = this.withFailover('readRequests');
  readonly stats = this.withFailover('stats');
  readonly diskReport = this.withFailover('diskReport');
  readonly checkFiles = this.withFailover('checkFiles');
  readonly listRecords = this.withFailover('listRecords');
  readonly readHint = this.withFailover('readHint');
  readonly readRecord = this.withFailover('readRecord');
  readonly addNode = this.withFailover('addNode');
  readonly discardNode = this.withFailover('discardNode');
  readonly ringReports = this.withFailover('ringReports');
  readonly sweepVoided = this.withFailover('sweepVoided');
  readonly lostStores = this.withFailover('lostStores');
  readonly pauseTransfers = this.withFailover('pauseTransfers');
  readonly controlTransfer = this.withFailover('controlTransfer');
  readonly openClientPort = this.withFailover('openClientPort');
  readonly backUp = this.withFailover('backUp');

  private withFailover<Name extends AsyncMethod>(name: Name): HostHandle[Name] {
    const call = async (...given: readonly unknown[]): Promise<unknown> => {
      for (;;) {
        const host = await this.source.nextHost(name);
        const method = host[name] as (...given: readonly unknown[]) => Promise<unknown>;
        try {
          return await method.apply(host, given as unknown[]);
        } catch (error) {
          const hasGone = isRingletError(error, 'RINGLET_CLOSED') && !this.source.isClosed;
          if (!hasGone) throw readOnlyMethods.has(name) ? asDiscarded(error) : error;
          if (!readOnlyMethods.has(name)) throw stoppedError(name);
        }
      }
    };
    return call as HostHandle[Name];
  }

  close(options?: HostCloseOptions): Promise<void> {
    return this.source.close(options);
  }
}
