/**
 * One lifetime of the process that runs a workload in the simulator's own host. It has its own sequencer.
 * After a crash, it sends no request and receives no response or timer.
 */

import type { Prng } from '../../../lib/core/base/prng.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import { clusterQuorums } from '../../../lib/core/config/replication.ts';
import { withAdmission } from '../../../lib/maps/contract/store/admitted-items.ts';
import type { OwnItems } from '../../../lib/maps/contract/store/item-access.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import type { SequencerEnvironment } from '../../../lib/maps/sequencer/sequencer-parts.ts';
import { RecordedClient } from '../../../lib/simulator/model-host/recorded-client.ts';
import type { RecordedWorld } from '../../../lib/simulator/model-host/recorded-world.ts';
import { VoidedFiles } from '../../../lib/simulator/model-host/world/voided-files.ts';
import { BulkProcess } from './bulk-process.ts';
import { drawPaging, drawRunningCountMax } from './client-limits.ts';

export interface WorldProcessOptions extends Pick<SequencerEnvironment, 'probe' | 'onStaged'> {
  readonly recorded: RecordedWorld;
  readonly time: HostTime;
  readonly random: Prng;
  readonly requestTimeoutMs: number;
  /** Called whenever a request of the process completes. */
  readonly onEnded: () => void;
  /** Called with the process's client, before its first request. */
  readonly onClient: (client: RecordedClient) => void;
  readonly cache: Pick<SequencerEnvironment, 'readCache' | 'itemCache'>;
  /** True to keep the default limits of the client. Otherwise, they are random and often tiny. */
  readonly hasDefaultLimits?: boolean;
  /** True if the maps make the calls of another thread or process. By default, this is random. */
  readonly isRemote?: boolean;
}

export class WorldProcess extends BulkProcess {
  readonly name = 'the process';
  readonly environment: MapEnvironment;
  readonly sequencer: OwnItems;
  private readonly recorded: RecordedWorld;
  private readonly lifetime = new AbortController();
  private readonly closed = new AbortController();

  constructor(options: WorldProcessOptions) {
    super();
    const { recorded, time, random, requestTimeoutMs, onEnded, cache, probe, onStaged } = options;
    const { ring, config } = recorded.world;
    const { signal } = this.lifetime;
    this.recorded = recorded;
    const client = new RecordedClient({
      recorded,
      index: 0,
      lastWriterWins: false,
      requestChecker: null,
      onEnded,
      crashSignal: signal,
      allowsCaches: true,
    });
    options.onClient(client);
    const limit = <Limit>(drawn: Limit): Limit | undefined =>
      options.hasDefaultLimits ? undefined : drawn;
    const paging = limit(drawPaging(random, config.limits));
    const historyBytesMax = limit(random.pick([undefined, undefined, 4096, 16_384]));
    const shared = {
      client,
      ring,
      limits: config.limits,
      replication: clusterQuorums(config),
      requestTimeoutMs,
      random,
      ...paging,
      time: {
        get nowMs() {
          return time.nowMs;
        },
        get wallMs() {
          return time.wallMs;
        },
        onProgress: () => time.onProgress?.(),
        sleep: (durationMs: number) =>
          new Promise<void>((resolve) => {
            void time.sleep(durationMs).then(() => signal.aborted || resolve());
          }),
      },
    };
    const fences = {
      saveVoided: new VoidedFiles(recorded.world).save,
      fenceLimits: limit(random.split('fences').pick([undefined, { mergeCount: 2 }])),
    };
    const items = openItems({ ...shared, ...cache, ...fences, historyBytesMax, probe, onStaged });
    this.sequencer = items;
    this.environment = withAdmission({
      ...shared,
      // Without `host`, the maps make the calls of another thread or process.
      items:
        (options.isRemote ?? random.chance(0.3)) ? Object.assign(items, { host: null }) : items,
      closed: this.closed.signal,
      limits: {
        ...config.limits,
        clientRunningCountMax:
          limit(drawRunningCountMax(random)) ?? config.limits.clientRunningCountMax,
      },
    });
  }

  async enter(): Promise<void> {}

  /** The sequencer runs in this process, so it has received every call at once. */
  protected async awaitSequencer(): Promise<void> {}

  close(): void {
    this.closed.abort();
    void this.sequencer.close();
    this.recorded.act(({ world }) => world.clients[0]!.close());
  }

  kill(): void {
    this.lifetime.abort();
    this.crash.resolve();
  }
}
