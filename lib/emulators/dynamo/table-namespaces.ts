/**
 * Separate table namespaces for `ringlet try`. Each of an application's tests may use its own
 * emulator with the same table names, so requests that were redirected from different endpoints
 * must not share tables. If the tests restart an emulator, its namespace starts empty again.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { ADDRESS_HEADER, EMULATOR_SEPARATOR } from '../sender.ts';
import type { DynamoService } from './service.ts';
import type { DynamoCluster } from './tables/dynamo-cluster.ts';

/** The maximum number of namespaces. Further endpoints share the default namespace. */
const NAMESPACE_COUNT_MAX = 100;

export class TableNamespaces {
  private readonly cluster: DynamoCluster;
  private readonly open: (cluster: DynamoCluster) => DynamoService;
  /**
   * Maps a request's original address to its namespace, which is '' for the default one. It is
   * `null` outside of `ringlet try`, where no header may replace or select tables.
   */
  private readonly nameOf: ((address: string) => string) | null;
  private readonly services = new Map<string, DynamoService>();
  /** For each namespace, the ID of the emulator that the tests last started for it. */
  private readonly emulators = new Map<string, string>();
  private openedCount = 0;

  constructor(
    cluster: DynamoCluster,
    open: (cluster: DynamoCluster) => DynamoService,
    nameOf: ((address: string) => string) | null = null,
  ) {
    this.cluster = cluster;
    this.open = open;
    this.nameOf = nameOf;
    this.services.set('', open(cluster));
  }

  /** Returns the service for a request's namespace, and creates it on first use. */
  of({ [ADDRESS_HEADER]: header }: IncomingHttpHeaders): DynamoService {
    if (header === undefined || this.nameOf === null) return this.services.get('')!;
    const [address = '', emulator] = String(header).split(EMULATOR_SEPARATOR);
    const name = this.nameOf(address);
    const known = this.services.get(name);
    if (known === undefined && this.services.size >= NAMESPACE_COUNT_MAX) {
      return this.services.get('')!;
    }
    const isRestarted = emulator !== undefined && this.isRestarted(name, emulator);
    if (known !== undefined && !isRestarted) return known;
    known?.close();
    const { cluster } = this;
    const prefix = `space${++this.openedCount}`;
    const map: DynamoCluster['map'] = (map: string, options?: object) =>
      cluster.map(`${prefix} ${map}`, options);
    const service = this.open({ map, transaction: cluster.transaction.bind(cluster) });
    this.services.set(name, service);
    return service;
  }

  private isRestarted(name: string, emulator: string): boolean {
    const last = this.emulators.get(name) ?? emulator;
    this.emulators.set(name, emulator);
    return last !== emulator;
  }

  async clear(): Promise<void> {
    await Promise.all([...this.services.values()].map((service) => service.clear()));
  }

  close(): void {
    for (const service of this.services.values()) service.close();
  }
}
