/**
 * Separate table namespaces for `ringlet try`. Each of an application's tests may use its own
 * emulator with the same table names, so requests that were redirected from different endpoints
 * must not share tables.
 */
import { ADDRESS_HEADER, type SenderHeaders } from '../sender.ts';
import type { DynamoService } from './service.ts';
import type { DynamoCluster } from './tables/dynamo-cluster.ts';

/** The maximum number of namespaces. Further endpoints share the default namespace. */
const NAMESPACE_COUNT_MAX = 100;

export class TableNamespaces {
  private readonly cluster: DynamoCluster;
  private readonly open: (cluster: DynamoCluster) => DynamoService;
  /** Maps a request's original address to its namespace, which is '' for the default one. */
  private readonly nameOf: (address: string) => string;
  private readonly services = new Map<string, DynamoService>();

  constructor(
    cluster: DynamoCluster,
    open: (cluster: DynamoCluster) => DynamoService,
    nameOf: (address: string) => string = () => '',
  ) {
    this.cluster = cluster;
    this.open = open;
    this.nameOf = nameOf;
    this.services.set('', open(cluster));
  }

  /** Returns the service for a request's namespace, and creates it on first use. */
  of({ [ADDRESS_HEADER]: address }: SenderHeaders): DynamoService {
    const name = address === undefined ? '' : this.nameOf(String(address));
    const known = this.services.get(name);
    if (known !== undefined) return known;
    if (this.services.size >= NAMESPACE_COUNT_MAX) return this.services.get('')!;
    const { cluster } = this;
    const map: DynamoCluster['map'] = (map: string, options?: object) =>
      cluster.map(`${name} ${map}`, options);
    const service = this.open({ map, transaction: cluster.transaction.bind(cluster) });
    this.services.set(name, service);
    return service;
  }

  async clear(): Promise<void> {
    await Promise.all([...this.services.values()].map((service) => service.clear()));
  }

  close(): void {
    for (const service of this.services.values()) service.close();
  }
}
