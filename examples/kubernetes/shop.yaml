apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    mesh.enabled: "true"
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: reports
  namespace: shop
---
apiVersion: batch/v1
kind: Job
metadata:
  name: report
  namespace: shop
spec:
  backoffLimit: 0
  template:
    spec:
      serviceAccountName: reports
      restartPolicy: Never
      containers:
        - name: psql
          image: postgres:17
          command: [psql, --host=postgres.mesh, --username=reports, --dbname=postgres, --no-password,
                    --tuples-only, "--command=SELECT 'hello, ' || current_user"]
