/**
 * Remembers for ten minutes which transactions took place. An SDK repeats a request with the same token
 * if its answer is lost, and it must not take place twice.
 *
 * Invariant: a token is forgotten with the tables that its transaction was about. Otherwise a test that
 * finds them empty could not write what the test before it has written.
 */
import type { ClusterMap, ItemOf } from '../../../index.ts';
import { DynamoError } from '../errors.ts';
import type { DynamoCluster } from '../tables/dynamo-cluster.ts';

const TTL_MS = 10 * 60_000;

/** An item that is written in the same step as a transaction. */
export interface ExtraWrite {
  readonly item: ItemOf;
  readonly value: unknown;
}

/** A table as it was at some time. Emptied or created again it has another id. */
interface TableVersion {
  readonly name: string;
  readonly id: string;
}

/** A transaction that took place. */
interface CommittedTransaction {
  /** Digest of the request that came with the token. */
  readonly digest: string;
  readonly tables: readonly TableVersion[];
}

interface Transaction extends CommittedTransaction {
  readonly token: string | undefined;
}

export class ClientTokens {
  /** Release 0.2 has written the digest alone. */
  private readonly committed: ClusterMap<CommittedTransaction | string>;
  private readonly tableExists: (table: TableVersion) => Promise<boolean>;
  private inFlight = new Set<string>();

  constructor(cluster: DynamoCluster, tableExists: (table: TableVersion) => Promise<boolean>) {
    this.committed = cluster.map('dynamodb client tokens', { ttlMs: TTL_MS });
    this.tableExists = tableExists;
  }

  /**
   * Runs a transaction, unless it took place already.
   *
   * @throws {DynamoError} TransactionInProgressException, IdempotentParameterMismatchException
   */
  async run(
    { token, digest, tables }: Transaction,
    work: (others: readonly ExtraWrite[]) => Promise<void>,
  ): Promise<void> {
    if (token === undefined) return work([]);
    const { inFlight } = this;
    if (inFlight.has(token)) throw new DynamoError('TransactionInProgressException');
    inFlight.add(token);
    try {
      const known = await this.find(token);
      if (known === undefined) {
        const value: CommittedTransaction = {
          digest,
          tables: tables.map(({ name, id }) => ({ name, id })),
        };
        await work([{ item: [this.committed, token], value }]);
      } else if (typeof known !== 'string' && known.digest !== digest) {
        throw new DynamoError('IdempotentParameterMismatchException');
      }
    } finally {
      inFlight.delete(token);
    }
  }

  /** Lets nobody wait for transactions whose tables were emptied meanwhile. */
  clearInFlight(): void {
    this.inFlight = new Set();
  }

  private async find(token: string): Promise<CommittedTransaction | string | undefined> {
    const known = await this.committed.get(token);
    if (known === undefined || typeof known === 'string') return known;
    const exist = await Promise.all(known.tables.map(this.tableExists));
    return exist.includes(false) ? undefined : known;
  }
}
