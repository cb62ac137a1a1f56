"""Transaction isolation: finds anomalies as cycles in the dependency graph, as Adya and Elle do."""
