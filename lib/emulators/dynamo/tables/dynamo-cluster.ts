/** The subset of a cluster's API that the DynamoDB server uses. */
import type { Cluster, ClusterConfig } from '../../../index.ts';

export interface DynamoCluster extends Pick<Cluster, 'map' | 'transaction'> {
  readonly config?: Pick<ClusterConfig, 'shared'> & Partial<Pick<ClusterConfig, 'limits'>>;
}
