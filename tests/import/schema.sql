-- The tables of tasks.db that have tasks and changes, with the columns and constraints that ZyFlow 0.6.1 ends up with.
PRAGMA journal_mode = WAL;

CREATE TABLE sequences (name TEXT PRIMARY KEY, value INTEGER NOT NULL DEFAULT 0);

CREATE TABLE tasks (
  id INTEGER PRIMARY KEY, change_id TEXT,
  stage TEXT NOT NULL DEFAULT 'task' CHECK (stage IN ('spec', 'task', 'code', 'test', 'commit', 'docs')),
  title TEXT NOT NULL, description TEXT,
  status TEXT NOT NULL DEFAULT 'todo' CHECK (status IN ('todo', 'in-progress', 'review', 'done', 'archived')),
  priority TEXT NOT NULL DEFAULT 'medium' CHECK (priority IN ('low', 'medium', 'high')),
  tags TEXT, assignee TEXT, "order" INTEGER NOT NULL DEFAULT 0,
  created_at INTEGER NOT NULL, updated_at INTEGER NOT NULL, archived_at INTEGER,
  group_title TEXT, group_order INTEGER NOT NULL DEFAULT 0, task_order INTEGER NOT NULL DEFAULT 0,
  major_title TEXT, sub_order INTEGER, origin TEXT NOT NULL DEFAULT 'inbox', project_id TEXT, display_id TEXT,
  backlog_file_id TEXT, parent_task_id INTEGER, blocked_by TEXT, plan TEXT, acceptance_criteria TEXT, notes TEXT,
  due_date INTEGER, milestone TEXT, tag_id TEXT, tag_scope TEXT, tag_dependencies TEXT
);
CREATE INDEX idx_tasks_change_id ON tasks (change_id);
CREATE INDEX idx_tasks_group_task_order ON tasks (group_order, task_order);

CREATE TABLE changes (
  id TEXT NOT NULL, project_id TEXT NOT NULL, title TEXT NOT NULL, spec_path TEXT,
  status TEXT NOT NULL DEFAULT 'active' CHECK (status IN ('active', 'completed', 'archived')),
  current_stage TEXT NOT NULL DEFAULT 'spec' CHECK (current_stage IN ('spec', 'task', 'code', 'test', 'commit', 'docs')),
  progress INTEGER NOT NULL DEFAULT 0, created_at INTEGER NOT NULL, updated_at INTEGER NOT NULL, archived_at INTEGER,
  artifact_status TEXT, artifact_status_updated_at INTEGER,
  PRIMARY KEY (id, project_id)
);

CREATE VIRTUAL TABLE tasks_fts USING fts5 (id, title, description, group_title, content = 'tasks');
