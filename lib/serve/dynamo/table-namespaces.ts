/**
 * Keeps the tables of different servers apart, for a program that is being tried: each of its tests may have an emulator of
 * its own, with tables of the same names.
 */
import { ADDRESS_HEADER, type SenderHeaders } from '../sender.ts';
import type { DynamoService } from './service.ts';
import type { DynamoCluster } from './tables/dynamo-cluster.ts';

/** Further servers share the tables of the first one. */
const NAMESPACE_COUNT_MAX = 100;

export class TableNamespaces {
  private readonly cluster: DynamoCluster;
  private readonly open: (cluster: DynamoCluster) => DynamoService;
  /** Names the server that a program would have asked; '' for the usual one. */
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

  /** The service that answers a request. */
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
