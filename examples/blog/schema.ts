/** The maps and indexes of the blog. An index has the name of the field that it covers. */
import type { Cluster } from '../../lib/index.ts'; // In your application, import from 'ringlet'.
import type { Comment, Id, Preview, User } from './model.ts';

export interface StoredArticle extends Omit<Preview, 'author' | 'favorited'> {
  readonly id: Id;
  readonly authorId: Id;
}

export interface StoredComment extends Omit<Comment, 'author'> {
  readonly authorId: Id;
}

export function openMaps(cluster: Cluster) {
  const single = { keyType: 'string' } as const;
  const pair = { keyType: ['string', 'string'] } as const;
  const checked = { checkConditions: true } as const;
  return {
    users: cluster.map<User>('users', single).withIndexes(
      {
        email: { fields: 'email', unique: true },
        username: { fields: 'username', unique: true },
      },
      checked,
    ),
    articles: cluster.map<StoredArticle>('articles', single).withIndexes(
      {
        slug: { fields: 'slug', unique: true },
        authorId: 'authorId',
        tagList: 'tagList',
      },
      checked,
    ),
    /** The text of each article is stored apart from it, because listings do not show it. */
    bodies: cluster.map<string>('bodies', single),
    /** The key is [article ID, comment ID]. */
    comments: cluster.map<StoredComment>('comments', pair),
    /** The key is [follower's ID, author's ID]. */
    follows: cluster.map<true>('follows', pair),
    /** The key is [user ID, article ID]. */
    favorites: cluster
      .map<{ articleId: Id }>('favorites', pair)
      .withIndexes({ articleId: 'articleId' }, checked),
    /** The number of articles that have each tag. */
    tags: cluster.map<{ count: number }>('tags', single).withIndexes({ count: 'count' }, checked),
    /** The last sequence number of the users, the articles and the comments. */
    sequences: cluster.map<number>('sequences', single),
  };
}
