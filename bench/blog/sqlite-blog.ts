/**
 * The blog on plain SQLite, with prepared statements and joins. SQLite converts an ID to an integer when
 * it compares or stores one, and the queries convert it back.
 */
import fs from 'node:fs';
import path from 'node:path';
import type Sqlite from 'better-sqlite3';
import {
  type Account,
  type Article,
  type Blog,
  BlogError,
  type Comment,
  checkAuthor,
  type Draft,
  found,
  type Id,
  type Listing,
  type Page,
  type Preview,
  type Profile,
  type User,
  type Viewer,
} from '../../examples/blog/model.ts';
import { SCHEMA } from './sqlite-schema.ts';
import type { BlogStore, OpenBlogStore } from './store.ts';

interface ProfileRow extends Omit<Profile, 'following'> {
  readonly following: number;
}

interface PreviewRow
  extends ProfileRow,
    Pick<Preview, 'slug' | 'title' | 'description' | 'favoritesCount'> {
  readonly tagList: string;
  readonly createdAt: number;
  readonly updatedAt: number;
  readonly favorited: number;
}

interface CommentRow extends ProfileRow, Pick<Comment, 'id' | 'body'> {
  readonly createdAt: number;
}

interface Owned {
  readonly id: number;
  readonly authorId: Id;
}

const USER = `format('%09d', id) AS id, email, username, passwordHash, bio, image`;
const OWNED = `id, format('%09d', authorId) AS authorId`;
const PROFILE = `username, bio, image,
  EXISTS (SELECT 1 FROM follows WHERE userId = @me AND authorId = users.id) AS following`;
const PREVIEWS = `slug, title, description, tagList, createdAt, updatedAt, favoritesCount, ${PROFILE},
  EXISTS (SELECT 1 FROM favorites WHERE userId = @me AND articleId = articles.id) AS favorited
  FROM articles JOIN users ON users.id = articles.authorId`;
const COMMENTS = `format('%09d', comments.id) AS id, body, createdAt, ${PROFILE}
  FROM comments JOIN users ON users.id = comments.authorId`;
const TOTALS = `SELECT
  (SELECT sum(favoritesCount) FROM articles) AS favoritesCount, (SELECT sum(count) FROM tags) AS tagCount,
  (SELECT count(*) FROM users) AS users, (SELECT count(*) FROM articles) AS articles,
  (SELECT count(*) FROM articles) AS bodies, (SELECT count(*) FROM comments) AS comments,
  (SELECT count(*) FROM follows) AS follows, (SELECT count(*) FROM favorites) AS favorites`;

export async function importSqliteBlog(sqliteUrl: string): Promise<OpenBlogStore> {
  const Database: typeof Sqlite = (await import(sqliteUrl)).default;
  return async (directory) => {
    fs.mkdirSync(directory, { recursive: true });
    return createStore(new Database(path.join(directory, 'blog.db')).exec(SCHEMA));
  };
}

function createStore(database: Sqlite.Database): BlogStore {
  const sql = <Row>(text: string) => database.prepare<unknown[], Row>(text);
  const transaction = database.transaction((work: () => unknown) => work());
  const read = async <Result>(work: () => Result) => transaction(work) as Result;
  async function write<Result>(work: () => Result): Promise<Result> {
    try {
      return transaction.immediate(work) as Result;
    } catch (error) {
      if ((error as { code?: string }).code !== 'SQLITE_CONSTRAINT_UNIQUE') throw error;
      throw new BlogError(422, 'The value is already taken.');
    }
  }

  const select = {
    user: sql<User>(`SELECT ${USER} FROM users WHERE id = ?`),
    userByEmail: sql<User>(`SELECT ${USER} FROM users WHERE email = ?`),
    profile: sql<ProfileRow & { id: number }>(
      `SELECT id, ${PROFILE} FROM users WHERE username = @username`,
    ),
    userId: sql<number>('SELECT id FROM users WHERE username = ?').pluck(),
    article: sql<PreviewRow & { body: string }>(`SELECT body, ${PREVIEWS} WHERE slug = @slug`),
    articleId: sql<Owned>(`SELECT ${OWNED} FROM articles WHERE slug = ?`),
    comment: sql<CommentRow>(`SELECT ${COMMENTS} WHERE comments.id = @id`),
    comments: sql<CommentRow>(`SELECT ${COMMENTS} WHERE articleId = @id ORDER BY comments.id`),
    tags: sql<string>(
      'SELECT tag FROM tags WHERE count > 0 ORDER BY count DESC, tag DESC LIMIT 20',
    ).pluck(),
  };
  const insert = {
    user: sql<User>(
      `INSERT INTO users VALUES (NULL, @email, @username, @passwordHash, @bio, @image) RETURNING ${USER}`,
    ),
    follow: sql('INSERT OR IGNORE INTO follows VALUES (?, ?)'),
    article: sql('INSERT INTO articles VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, 0, ?)'),
    tag: sql('INSERT INTO article_tags VALUES (?, ?)'),
    favorite: sql('INSERT OR IGNORE INTO favorites VALUES (?, ?)'),
    comment: sql('INSERT INTO comments VALUES (NULL, ?, ?, ?, ?)'),
  };
  const remove = {
    follow: sql('DELETE FROM follows WHERE userId = ? AND authorId = ?'),
    article: sql('DELETE FROM articles WHERE id = ?'),
    favorite: sql('DELETE FROM favorites WHERE userId = ? AND articleId = ?'),
    comment: sql<Owned>(`DELETE FROM comments WHERE id = ? AND articleId = ? RETURNING ${OWNED}`),
  };
  const updates = new Map<string, Sqlite.Statement>();

  /** Sets only the given columns, so that SQLite leaves the indexes of the others alone. */
  function update(table: string, id: Id | number, changes: object): void {
    const columns = Object.keys(changes).map((name) => `${name} = @${name}`);
    const text = `UPDATE ${table} SET ${columns.join(', ')} WHERE id = @id`;
    if (!updates.has(text)) updates.set(text, sql(text));
    updates.get(text)!.run({ ...changes, id });
  }

  /** @param ids A query for the IDs of all matching articles, whose parameter is `@value`. */
  function listing(ids: string): (me: Viewer, value: unknown, page: Page) => Listing {
    // Without the plus signs, SQLite would compile the statement again for each new binding.
    const pageIds = `${ids} ORDER BY 1 DESC LIMIT +@limit OFFSET +@offset`;
    const rows = sql<PreviewRow>(
      `SELECT ${PREVIEWS} WHERE articles.id IN (${pageIds}) ORDER BY articles.id DESC`,
    );
    const count = sql<number>(`SELECT count(*) FROM (${ids})`).pluck();
    return (me, value, { offset, limit }) => {
      const values = { me: me ?? null, value, offset, limit };
      return { articles: rows.all(values).map(previewOf), articlesCount: count.get(values)! };
    };
  }
  const list = {
    all: listing('SELECT id FROM articles'),
    byTag: listing('SELECT articleId FROM article_tags WHERE tag = @value'),
    byAuthor: listing('SELECT id FROM articles WHERE authorId = @value'),
    favorites: listing('SELECT articleId FROM favorites WHERE userId = @value'),
    feed: listing(
      'SELECT id FROM articles WHERE authorId IN (SELECT authorId FROM follows WHERE userId = @value)',
    ),
  };

  const findUserId = (username: string) => found(select.userId.get(username), 'user');
  const findProfile = (me: Viewer, username: string) =>
    found(select.profile.get({ me: me ?? null, username }), 'user');
  const findArticle = (slug: string) => found(select.articleId.get(slug), 'article');
  const addUser = (account: Account) => insert.user.get(account)!;

  function findOwnArticleId(me: Id, slug: string): number {
    const article = findArticle(slug);
    checkAuthor(me, article);
    return article.id;
  }

  function showArticle(me: Viewer, slug: string): Article {
    const row = found(select.article.get({ me: me ?? null, slug }), 'article');
    return { ...previewOf(row), body: row.body };
  }

  function addArticle(me: Id, { slug, title, description, tagList, body }: Draft, now: Date): void {
    const tags = [...new Set(tagList)];
    const nowMs = now.getTime();
    const row = insert.article.run(
      me,
      slug,
      title,
      description,
      JSON.stringify(tags),
      nowMs,
      nowMs,
      body,
    );
    for (const tag of tags) insert.tag.run(tag, row.lastInsertRowid);
  }

  const blog: Blog = {
    register: (account) => write(() => addUser(account)),
    userByEmail: async (email) => select.userByEmail.get(email),
    updateUser: (me, changes) =>
      write(() => {
        update('users', me, changes);
        return found(select.user.get(me), 'user');
      }),
    profile: async (me, username) => profileOf(findProfile(me, username)),
    setFollowing: (me, username, isFollowing) =>
      write(() => {
        const user = findProfile(me, username);
        (isFollowing ? insert : remove).follow.run(me, user.id);
        return { ...profileOf(user), following: isFollowing };
      }),
    latest: (me, page) => read(() => list.all(me, null, page)),
    taggedWith: (me, tag, page) => read(() => list.byTag(me, tag, page)),
    writtenBy: (me, username, page) => read(() => list.byAuthor(me, findUserId(username), page)),
    favoritedBy: (me, username, page) => read(() => list.favorites(me, findUserId(username), page)),
    feed: (me, page) => read(() => list.feed(me, me, page)),
    popularTags: async () => select.tags.all(),
    article: async (me, slug) => showArticle(me, slug),
    publish: (me, draft, now) =>
      write(() => {
        addArticle(me, draft, now);
        return showArticle(me, draft.slug);
      }),
    revise: (me, slug, revision, now) =>
      write(() => {
        update('articles', findOwnArticleId(me, slug), { ...revision, updatedAt: now.getTime() });
        return showArticle(me, revision.slug ?? slug);
      }),
    deleteArticle: (me, slug) => write(() => void remove.article.run(findOwnArticleId(me, slug))),
    setFavorite: (me, slug, isFavorite) =>
      write(() => {
        (isFavorite ? insert : remove).favorite.run(me, findArticle(slug).id);
        return showArticle(me, slug);
      }),
    comments: (me, slug) =>
      read(() => select.comments.all({ me: me ?? null, id: findArticle(slug).id }).map(commentOf)),
    addComment: (me, slug, body, now) =>
      write(() => {
        const row = insert.comment.run(findArticle(slug).id, me, body, now.getTime());
        return commentOf(select.comment.get({ me, id: row.lastInsertRowid })!);
      }),
    deleteComment: (me, slug, id) =>
      write(() => checkAuthor(me, found(remove.comment.get(id, findArticle(slug).id), 'comment'))),
  };

  return {
    blog,
    load: ({ users, articles, follows, favorites, comments }) =>
      write(() => {
        for (const user of users) addUser(user);
        for (const article of articles) addArticle(article.authorId, article, article.createdAt);
        for (const pair of follows) insert.follow.run(pair);
        for (const pair of favorites) insert.favorite.run(pair);
        for (const { articleId, authorId, body, createdAt } of comments) {
          insert.comment.run(articleId, authorId, body, createdAt.getTime());
        }
      }),
    totals: async () => sql<Record<string, number>>(TOTALS).get()!,
    close: async () => database.close(),
  };
}

function profileOf({ username, bio, image, following }: ProfileRow): Profile {
  return { username, bio, image, following: following === 1 };
}

function previewOf(row: PreviewRow): Preview {
  return {
    slug: row.slug,
    title: row.title,
    description: row.description,
    tagList: JSON.parse(row.tagList),
    createdAt: new Date(row.createdAt),
    updatedAt: new Date(row.updatedAt),
    favoritesCount: row.favoritesCount,
    favorited: row.favorited === 1,
    author: profileOf(row),
  };
}

function commentOf(row: CommentRow): Comment {
  return { id: row.id, body: row.body, createdAt: new Date(row.createdAt), author: profileOf(row) };
}
