/**
 * The blog's tables in SQLite, with an fsync for each commit. Foreign keys delete the rows that belong to
 * an article, and triggers maintain the counters.
 */
export const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = FULL;
  PRAGMA foreign_keys = ON;

  CREATE TABLE IF NOT EXISTS users (
    id INTEGER PRIMARY KEY, email TEXT UNIQUE, username TEXT UNIQUE, passwordHash TEXT, bio TEXT, image TEXT);
  CREATE TABLE IF NOT EXISTS follows (
    userId INT, authorId INT, PRIMARY KEY (userId, authorId)) WITHOUT ROWID;

  -- The body is the last column, so that a listing does not read its overflow pages.
  CREATE TABLE IF NOT EXISTS articles (
    id INTEGER PRIMARY KEY AUTOINCREMENT, authorId INT REFERENCES users, slug TEXT UNIQUE, title TEXT,
    description TEXT, tagList TEXT, createdAt INT, updatedAt INT, favoritesCount INT, body TEXT);
  CREATE INDEX IF NOT EXISTS articles_by_author ON articles (authorId);

  CREATE TABLE IF NOT EXISTS comments (
    id INTEGER PRIMARY KEY AUTOINCREMENT, articleId INT REFERENCES articles ON DELETE CASCADE,
    authorId INT REFERENCES users, body TEXT, createdAt INT);
  CREATE INDEX IF NOT EXISTS comments_by_article ON comments (articleId);

  CREATE TABLE IF NOT EXISTS favorites (
    userId INT, articleId INT REFERENCES articles ON DELETE CASCADE,
    PRIMARY KEY (userId, articleId)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS favorites_by_article ON favorites (articleId);
  CREATE TRIGGER IF NOT EXISTS favorite_added AFTER INSERT ON favorites BEGIN
    UPDATE articles SET favoritesCount = favoritesCount + 1 WHERE id = new.articleId;
  END;
  CREATE TRIGGER IF NOT EXISTS favorite_deleted AFTER DELETE ON favorites BEGIN
    UPDATE articles SET favoritesCount = favoritesCount - 1 WHERE id = old.articleId;
  END;

  CREATE TABLE IF NOT EXISTS tags (tag TEXT PRIMARY KEY, count INT) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS tags_by_count ON tags (count);
  CREATE TABLE IF NOT EXISTS article_tags (
    tag TEXT, articleId INT REFERENCES articles ON DELETE CASCADE,
    PRIMARY KEY (tag, articleId)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS article_tags_by_article ON article_tags (articleId);
  CREATE TRIGGER IF NOT EXISTS tag_added AFTER INSERT ON article_tags BEGIN
    INSERT INTO tags VALUES (new.tag, 1) ON CONFLICT DO UPDATE SET count = count + 1;
  END;
  CREATE TRIGGER IF NOT EXISTS tag_deleted AFTER DELETE ON article_tags BEGIN
    UPDATE tags SET count = count - 1 WHERE tag = old.tag;
  END`;
