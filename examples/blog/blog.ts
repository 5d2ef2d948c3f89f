/**
 * The storage layer of a blogging site. `schema.ts` declares its maps, and `main.ts` shows it in use.
 *
 * - Unique indexes reject a duplicate email, username or slug.
 * - A request that writes several items is a transaction, so a crash cannot leave an orphan.
 * - A request that reads several items uses a snapshot, so a page always agrees with its total.
 *
 * A transaction writes at most 5,000 items, which limits the comments and favorites of an article that
 * can be deleted. A feed covers at most 10,000 authors.
 */
/// <reference lib="esnext.array" />
import { type Cluster, isRingletError, type Snapshot, type Transaction } from '../../lib/index.ts'; // In your application, import from 'ringlet'.
import {
  type Article,
  type Blog,
  BlogError,
  type Comment,
  checkAuthor,
  found,
  type Id,
  idOf,
  type Listing,
  type Page,
  type Preview,
  type Profile,
  type User,
  type Viewer,
} from './model.ts';
import { openMaps, type StoredArticle, type StoredComment } from './schema.ts';

type ArticleQuery =
  | { index?: never }
  | { index: 'tagList'; equals: string }
  | { index: 'authorId'; equals: Id }
  | { index: 'authorId'; anyOf: Id[] };

export function createBlog(cluster: Cluster): Blog {
  const { users, articles, bodies, comments, follows, favorites, tags, sequences } =
    openMaps(cluster);

  /** Like a sequence in SQL, this runs outside transactions, so that they do not conflict on it. */
  async function nextId(sequence: string): Promise<Id> {
    return idOf(await sequences.update(sequence, (last = 0) => last + 1));
  }

  // A transaction has all the methods of a snapshot, so the functions that take a `view` accept both.

  async function findUser(view: Snapshot, username: string): Promise<User> {
    const item = await view.map(users).first({ index: 'username', equals: username });
    return found(item, 'user').value;
  }

  async function findArticle(view: Snapshot, slug: string): Promise<StoredArticle> {
    const item = await view.map(articles).first({ index: 'slug', equals: slug });
    return found(item, 'article').value;
  }

  async function showProfiles(view: Snapshot, me: Viewer, ids: Id[]): Promise<Profile[]> {
    const people = await view.map(users).getMany(ids);
    const followed = me ? await view.map(follows).getMany(ids.map((id) => [me, id])) : [];
    return people.map((user, i) => profileOf(user!, followed[i] !== undefined));
  }

  async function showPreviews(
    view: Snapshot,
    me: Viewer,
    stored: StoredArticle[],
  ): Promise<Preview[]> {
    const authors = await showProfiles(view, me, stored.map(authorIdOf));
    const marks = me ? await view.map(favorites).getMany(stored.map(({ id }) => [me, id])) : [];
    return stored.map((article, i) => previewOf(article, authors[i]!, marks[i] !== undefined));
  }

  async function showArticle(view: Snapshot, me: Viewer, stored: StoredArticle): Promise<Article> {
    const [preview] = await showPreviews(view, me, [stored]);
    const body = await view.map(bodies).get(stored.id);
    return { ...preview!, body: body! };
  }

  async function showComments(
    view: Snapshot,
    me: Viewer,
    stored: StoredComment[],
  ): Promise<Comment[]> {
    const authors = await showProfiles(view, me, stored.map(authorIdOf));
    return stored.map(({ id, body, createdAt }, i) => ({
      id,
      body,
      createdAt,
      author: authors[i]!,
    }));
  }

  /** Items with equal indexed values are sorted by key, so `reverse` lists the newest article first. */
  async function list(
    view: Snapshot,
    me: Viewer,
    query: ArticleQuery,
    page: Page,
  ): Promise<Listing> {
    const stored = await Array.fromAsync(
      view.map(articles).values({ ...query, ...page, reverse: true }),
    );
    return {
      articles: await showPreviews(view, me, stored),
      articlesCount: await view.map(articles).count(query),
    };
  }

  async function countTags(tx: Transaction, article: StoredArticle, change: 1 | -1): Promise<void> {
    for (const name of article.tagList) {
      await tx.map(tags).update(name, (tag) => ({ count: (tag?.count ?? 0) + change }));
    }
  }

  return {
    async register(account) {
      const user = { ...account, id: await nextId('users') };
      await users.set(user.id, user).catch(explainDuplicate);
      return user;
    },

    async userByEmail(email) {
      const item = await users.first({ index: 'email', equals: email });
      return item?.value;
    },

    updateUser(me, changes) {
      return users
        .update(me, (user) => ({ ...found(user, 'user'), ...changes }))
        .catch(explainDuplicate);
    },

    profile(me, username) {
      return cluster.snapshot(async (view) => {
        const user = await findUser(view, username);
        return profileOf(user, me !== undefined && (await view.map(follows).has([me, user.id])));
      });
    },

    setFollowing(me, username, isFollowing) {
      return cluster.transaction(async (tx) => {
        const user = await findUser(tx, username);
        if (isFollowing) await tx.map(follows).set([me, user.id], true);
        else await tx.map(follows).delete([me, user.id]);
        return profileOf(user, isFollowing);
      });
    },

    latest(me, page) {
      return cluster.snapshot((view) => list(view, me, {}, page));
    },

    taggedWith(me, tag, page) {
      return cluster.snapshot((view) => list(view, me, { index: 'tagList', equals: tag }, page));
    },

    writtenBy(me, username, page) {
      return cluster.snapshot(async (view) => {
        const author = await findUser(view, username);
        return list(view, me, { index: 'authorId', equals: author.id }, page);
      });
    },

    favoritedBy(me, username, page) {
      return cluster.snapshot(async (view) => {
        const { id: group } = await findUser(view, username);
        const keys = await Array.fromAsync(
          view.map(favorites).keys({ group, ...page, reverse: true }),
        );
        const stored = await view.map(articles).getMany(keys.map(([, articleId]) => articleId));
        return {
          articles: await showPreviews(view, me, stored as StoredArticle[]),
          articlesCount: await view.map(favorites).count({ group }),
        };
      });
    },

    feed(me, page) {
      return cluster.snapshot(async (view) => {
        const keys = await Array.fromAsync(view.map(follows).keys({ group: me }));
        const authorIds = keys.map(([, authorId]) => authorId);
        return list(view, me, { index: 'authorId', anyOf: authorIds }, page);
      });
    },

    popularTags() {
      return Array.fromAsync(tags.keys({ index: 'count', gt: 0, reverse: true, limit: 20 }));
    },

    article(me, slug) {
      return cluster.snapshot(async (view) => showArticle(view, me, await findArticle(view, slug)));
    },

    async publish(me, { body, ...draft }, now) {
      const article = {
        ...draft,
        id: await nextId('articles'),
        authorId: me,
        tagList: [...new Set(draft.tagList)],
        createdAt: now,
        updatedAt: now,
        favoritesCount: 0,
      };
      return cluster
        .transaction(async (tx) => {
          await tx.map(articles).set(article.id, article);
          await tx.map(bodies).set(article.id, body);
          await countTags(tx, article, 1);
          return showArticle(tx, me, article);
        })
        .catch(explainDuplicate);
    },

    revise(me, slug, { body, ...changes }, now) {
      return cluster
        .transaction(async (tx) => {
          const article = await findArticle(tx, slug);
          checkAuthor(me, article);
          const revised = { ...article, ...changes, updatedAt: now };
          await tx.map(articles).set(article.id, revised);
          if (body !== undefined) await tx.map(bodies).set(article.id, body);
          return showArticle(tx, me, revised);
        })
        .catch(explainDuplicate);
    },

    deleteArticle(me, slug) {
      return cluster.transaction(async (tx) => {
        const article = await findArticle(tx, slug);
        checkAuthor(me, article);
        await tx.map(articles).delete(article.id);
        await tx.map(bodies).delete(article.id);
        await tx.map(comments).clear({ group: article.id });
        await tx.map(favorites).clear({ index: 'articleId', equals: article.id });
        await countTags(tx, article, -1);
      });
    },

    setFavorite(me, slug, isFavorite) {
      return cluster.transaction(async (tx) => {
        const article = await findArticle(tx, slug);
        const isChanged = isFavorite
          ? await tx.map(favorites).add([me, article.id], { articleId: article.id })
          : await tx.map(favorites).delete([me, article.id]);
        if (!isChanged) return showArticle(tx, me, article);
        const favoritesCount = article.favoritesCount + (isFavorite ? 1 : -1);
        const counted = { ...article, favoritesCount };
        await tx.map(articles).set(article.id, counted);
        return showArticle(tx, me, counted);
      });
    },

    comments(me, slug) {
      return cluster.snapshot(async (view) => {
        const { id: group } = await findArticle(view, slug);
        return showComments(view, me, await Array.fromAsync(view.map(comments).values({ group })));
      });
    },

    async addComment(me, slug, body, now) {
      const comment = { id: await nextId('comments'), authorId: me, body, createdAt: now };
      return cluster.transaction(async (tx) => {
        // This read acts as a foreign key: if the article is deleted meanwhile, the transaction reruns.
        const article = await findArticle(tx, slug);
        await tx.map(comments).set([article.id, comment.id], comment);
        const [shown] = await showComments(tx, me, [comment]);
        return shown!;
      });
    },

    deleteComment(me, slug, id) {
      return cluster.transaction(async (tx) => {
        const article = await findArticle(tx, slug);
        checkAuthor(me, found(await tx.map(comments).get([article.id, id]), 'comment'));
        await tx.map(comments).delete([article.id, id]);
      });
    },
  };
}

function explainDuplicate(error: unknown): never {
  if (!isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) throw error;
  throw new BlogError(422, `The ${error.index} is already taken.`);
}

function profileOf({ username, bio, image }: User, following: boolean): Profile {
  return { username, bio, image, following };
}

function previewOf(article: StoredArticle, author: Profile, favorited: boolean): Preview {
  const { slug, title, description, tagList, createdAt, updatedAt, favoritesCount } = article;
  return {
    slug,
    title,
    description,
    tagList,
    createdAt,
    updatedAt,
    favoritesCount,
    favorited,
    author,
  };
}

function authorIdOf(item: { readonly authorId: Id }): Id {
  return item.authorId;
}
