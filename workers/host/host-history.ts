/** Records the requests of a host's clients while a tool needs them. It allocates nothing until then. */

import type { LoggedRequest } from '../../lib/client/logged-request.ts';
import { RequestLog } from '../../lib/client/request-log.ts';
import type { KeyHistory, RequestHistory } from '../../lib/cluster/history/request-history.ts';
import type { RecordKey } from '../../lib/core/base/address.ts';
import { wallOffsetMsOf } from '../../lib/core/base/time.ts';
import { hostTime } from '../system/host-time.ts';
import type { HostClients } from './host-clients.ts';
import type { HostNetwork } from './host-network.ts';

/** The limits of a recording on threads. docs/local-clusters.md states them. */
export const LOG_OPTIONS = { isTraced: true, perSecondMax: 400 } as const;
const LIMITS = { perKeyMax: 50, countMax: 5000 } as const;

/** A request of another process is assumed to have taken this much longer at each end, because its clock differs. */
const CLOCK_ERROR_MS = 1;

type Stop = () => Promise<void>;

export class HostHistory {
  /** Called when the recording starts or stops. */
  onChanged: () => void = () => {};
  private readonly clients: HostClients;
  private readonly network: HostNetwork;
  private history: RequestHistory | null = null;
  private log: RequestLog | null = null;
  private userCount = 0;
  private observation!: Promise<Stop>;

  constructor(clients: HostClients, network: HostNetwork) {
    this.clients = clients;
    this.network = network;
  }

  get isRecording(): boolean {
    return this.userCount > 0;
  }

  /** Records until every caller has used the returned function. The history remains after that. */
  async start(): Promise<Stop> {
    // An embedded cluster keeps no history, and does not load its code.
    const loaded = await import('../../lib/cluster/history/request-history.ts');
    if (this.userCount++ === 0) {
      this.history ??= new loaded.RequestHistory(LIMITS);
      const { history } = this;
      const filter = { sources: null, targets: null, kinds: null, isTraced: true };
      this.observation = this.network.observe(filter, (event) =>
        history.addMessage({
          ...event,
          timeMs: event.timeMs + wallOffsetMsOf(hostTime),
        }),
      );
      this.log = new RequestLog(hostTime, LOG_OPTIONS, (one) => history.add(one));
      this.clients.record(this.log);
      this.onChanged();
    }
    const stopObserving = await this.observation;
    return async () => {
      if (--this.userCount > 0) return;
      this.clients.record(null);
      this.onChanged();
      await stopObserving();
    };
  }

  /** Adds a request of a client process. */
  add(request: LoggedRequest): void {
    const [startMs, endMs] = [request.startMs - CLOCK_ERROR_MS, request.endMs + CLOCK_ERROR_MS];
    this.history?.add({ ...request, startMs, endMs });
  }

  /** Returns `null` if this host has never recorded requests. */
  of(key: RecordKey): KeyHistory | null {
    return this.history?.of(key, this.log?.inFlight) ?? null;
  }
}
