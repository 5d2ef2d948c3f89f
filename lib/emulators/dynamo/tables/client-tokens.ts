/**
 * Makes transactions idempotent through `ClientRequestToken`. An SDK retries with the same token
 * after a lost response, so each token is stored for ten minutes, atomically with its transaction.
 *
 * Invariant: a token becomes invalid when one of its transaction's tables is cleared or deleted.
 * Otherwise a test that starts with empty tables could not repeat a write of the previous test.
 */
import type { ClusterMap, ItemOf } from '../../../index.ts';
import { DynamoError } from '../errors.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';

const TTL_MS = 10 * 60_000;

/** An additional map item that is written atomically with a transaction. */
export interface ExtraWrite {
  readonly item: ItemOf;
  readonly value: unknown;
}

/** One incarnation of a table. A table gets a new ID when it is cleared or re-created. */
interface TableVersion {
  readonly name: string;
  readonly id: string;
}

/** The stored record of a committed transaction. */
interface CommittedTransaction {
  /** The digest of the request that used the token. */
  readonly digest: string;
  readonly tables: readonly TableVersion[];
}

interface Transaction extends CommittedTransaction {
  readonly token: string | undefined;
}

export class ClientTokens {
  /** The committed transactions by token. Release 0.2 stored only the digest, as a string. */
  private readonly committed: ClusterMap<CommittedTransaction | string>;
  private readonly tableExists: (table: TableVersion) => Promise<boolean>;
  private inFlight = new Set<string>();

  constructor(cluster: DynamoCluster, tableExists: (table: TableVersion) => Promise<boolean>) {
    this.committed = cluster.map('dynamodb client tokens', { ttlMs: TTL_MS });
    this.tableExists = tableExists;
  }

  /**
   * Runs a transaction, unless one with the same token has already been committed.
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

  /**
   * Forgets the tokens of in-flight transactions, so that they can be reused after the tables were
   * cleared.
   */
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
