databases:
  notes:
    queries:
      add: { sql: "INSERT INTO notes VALUES (:text)", write: true }
